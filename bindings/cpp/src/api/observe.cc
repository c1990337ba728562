// Elections seen from outside: who leads, and who comes next.
#include <holdfast/holdfast.h>

#include <algorithm>

#include "bindings/cpp/src/api/converting.h"
#include "bindings/cpp/src/api/reading.h"
#include "bindings/cpp/src/api/watch.h"

namespace holdfast {
namespace detail {

namespace {

// The type of an event that only reread_leader() creates. Its token is 0 if there is no leader.
constexpr std::string_view kReread = "reread";

bool ends_a_hold(const Event& event) {
  return event.type == "release" || event.type == "expire" || event.type == "force";
}

std::optional<Leader> leader_of(const LockInfo& lock) {
  if (lock.kind != "election" || lock.holders.empty()) return std::nullopt;
  const Holder& holder = lock.holders.front();
  return Leader{lock.value, holder.token, holder.owner};
}

// Tokens alone don't tell, because an unrelated cell issues the same ones again.
bool is_same_term(const std::optional<Leader>& one, const std::optional<Leader>& other) {
  if (!one || !other) return !one && !other;
  return one->token == other->token && one->value == other->value &&
         one->owner.host == other->owner.host && one->owner.pid == other->owner.pid;
}

void reread_leader(const std::weak_ptr<WatchState>& observed);

// One read of reread_leader(), which starts over if the cell is unavailable. The read doesn't keep
// the watch alive, so that an observer can be dropped during an outage.
template <class Result, class OnResult>
void read_for(const std::weak_ptr<WatchState>& observed, client::RepeatableRequest request,
              OnResult on_result) {
  const auto asking = observed.lock();
  if (asking == nullptr || asking->closed()) return;
  auto on_outcome = [observed, on_result](std::optional<Result> result, const Error* error) {
    const auto watch = observed.lock();
    if (watch == nullptr) return;
    if (result) return on_result(*watch, *result);
    if (!is_outage(error->code())) return watch->fail(*error);
    watch->cell->engine->call_at(rpc::boottime_now() + kRereadPause,
                                 [observed] { reread_leader(observed); });
  };
  asking->cell->start(reading(std::move(request)), report_value<Result>(std::move(on_outcome)));
}

// Bridges a gap in the watch's events with one event that describes the current leader.
void reread_leader(const std::weak_ptr<WatchState>& observed) {
  const auto on_now = [observed](const WatchState& asking, const EventsPage& now) {
    const uint64_t cell_id = asking.cell->engine->core().router().cell_id();
    const auto on_lock = [cell_id, newest = now.upto](WatchState& watch, const LockInfo& lock) {
      Leader leader = leader_of(lock).value_or(Leader{});
      Event event;
      event.type = kReread;
      event.revision = std::max(newest, lock.as_of);
      event.token = leader.token;
      event.value = std::move(leader.value);
      event.owner = std::move(leader.owner);
      watch.resume_with(std::move(event), cell_id);
    };
    read_for<LockInfo>(observed, client::DescribeRequest{asking.name}, on_lock);
  };
  read_for<client::EventsResponse>(observed, client::EventsRequest{.from_now = true}, on_now);
}

}  // namespace

// One thread at a time looks for the next change.
struct ObserverState {
  explicit ObserverState(std::shared_ptr<WatchState> of_name) : watch(std::move(of_name)) {}

  std::optional<Observer::Term> next(std::optional<nanoseconds> timeout);
  // What this changes about who leads; nullopt: nothing.
  std::optional<Observer::Term> change(const Event& event);

  const std::shared_ptr<WatchState> watch;
  std::mutex mutex;
  std::optional<Leader> leader;
  uint64_t as_of = 0;  // `leader` was read at this revision
  bool told = false;   // who led at the beginning
};

std::optional<Observer::Term> ObserverState::change(const Event& event) {
  if (event.type == kReread) {
    std::optional<Leader> current;
    if (event.token != 0) current = Leader{event.value, event.token, event.owner};
    if (is_same_term(leader, current)) return std::nullopt;
    leader = std::move(current);
  } else if (event.type == "grant") {
    leader = Leader{event.value, event.token, event.owner};
  } else if (event.type == "convert" && event.cause == "adopted" && leader) {
    // The same hold, taken up with a new token by the program that adopted its lease.
    leader = Leader{leader->value, event.token, event.owner};
    if (watch->comes_next(event.revision + 1, "value")) return std::nullopt;
  } else if (event.type == "value" && leader && event.token == leader->token) {
    leader->value = event.value;
  } else if (ends_a_hold(event) && leader && event.token == leader->token) {
    leader.reset();
    // The next one was waiting: there was no vacancy.
    if (watch->comes_next(event.revision + 1, "grant")) return std::nullopt;
  } else {
    return std::nullopt;
  }
  return Observer::Term{leader};
}

std::optional<Observer::Term> ObserverState::next(std::optional<nanoseconds> timeout) {
  const std::lock_guard lock(mutex);
  if (!std::exchange(told, true)) return Observer::Term{leader};
  const Deadline start = Deadline::now();
  for (;;) {
    std::optional<nanoseconds> left;
    if (timeout) left = std::max(*timeout, {}) - (Deadline::now().boottime - start.boottime);
    const auto event = watch->next(left);
    if (!event) return std::nullopt;
    if (event->type == kReread) {
      as_of = 0;  // another cell's revisions may be lower
    } else if (event->revision <= as_of) {
      continue;
    }
    if (auto term = change(*event)) return term;
  }
}

}  // namespace detail

std::optional<Leader> Cell::leader(std::string_view name) {
  return detail::leader_of(describe(name));
}

void Cell::leader_async(std::string_view name, Callback<std::optional<Leader>> done) {
  describe_async(name, detail::converting<LockInfo>(std::move(done), detail::leader_of));
}

Observer Cell::observe(std::string_view name) {
  return detail::wait_for_value<Observer>(
      *state_, [&](Callback<Observer> done) { observe_async(name, std::move(done)); });
}

void Cell::observe_async(std::string_view name, Callback<Observer> done) {
  // The lock is read after the watch has begun, so that nothing falls between the two.
  auto on_watch = [cell = *this, done = detail::or_ignore(std::move(done))](
                      std::optional<std::shared_ptr<detail::WatchState>> watched,
                      const Error* failure) mutable {
    if (!watched) return done(std::nullopt, failure);
    auto state = client::make_process_bound<detail::ObserverState>(Watch(*watched).state_);
    auto on_lock = [state, done](std::optional<LockInfo> lock, const Error* error) {
      if (!lock) return done(std::nullopt, error);
      state->leader = detail::leader_of(*lock);
      state->as_of = lock->as_of;
      done(Observer(state), nullptr);
    };
    cell.describe_async(state->watch->name, std::move(on_lock));
  };
  auto watch = client::make_process_bound<detail::WatchState>(state_, std::string(name), true);
  watch->is_observer = true;
  watch->on_gap = detail::reread_leader;
  detail::begin_from_now(watch, std::move(on_watch));
}

Observer::Observer(std::shared_ptr<detail::ObserverState> state) : state_(std::move(state)) {}

std::optional<Observer::Term> Observer::next(std::optional<nanoseconds> timeout) {
  state_->watch->cell->check_may_wait();
  return state_->next(timeout);
}

void Observer::when_ready(std::function<void()> ready) {
  state_->watch->when_ready(std::move(ready));
}

bool Observer::closed() const {
  return state_->watch->closed();
}

void Observer::close() {
  state_->watch->close();
}

}  // namespace holdfast
