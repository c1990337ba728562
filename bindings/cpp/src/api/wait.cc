// Wait, and acquiring several locks together.
#include <holdfast/holdfast.h>

#include <algorithm>

#include "bindings/cpp/src/api/cell_state.h"

namespace holdfast {
namespace detail {

using base::Duration;
using base::Instant;

void check_timeout(const std::optional<nanoseconds>& timeout) {
  if (timeout && timeout->count() < 0) {
    throw Error(Code::invalid_argument, "a timeout can't be negative");
  }
}

std::shared_ptr<Wait> make_wait(std::shared_ptr<SessionState> session,
                                std::optional<nanoseconds> timeout, Agent agent) {
  auto wait = client::make_process_bound<Wait>();
  wait->session = std::move(session);
  wait->claimant.owner = agent.id;
  wait->tries = timeout && timeout->count() == 0;
  if (timeout && !wait->tries) {
    Instant now = rpc::boottime_now();
    bool ends = timeout->count() < base::kNever.ns - now.ns;
    if (ends) wait->until = now + Duration{timeout->count()};
  }
  return wait;
}

std::optional<Duration> Wait::left() const {
  if (tries) return Duration{};
  if (until == base::kNever) return std::nullopt;
  // Never 0, which would be a try without a place in the queue.
  return std::max(until - rpc::boottime_now(), Duration{1});
}

base::AgentId Wait::begin() {
  claimant = session->agents.for_wait(claimant.owner);
  session->agents.add(claimant);
  return claimant.at_cell;
}

void Wait::end() {
  acquire = 0;
  if (claimant.at_cell) session->agents.remove(claimant);
}

Wait::HeldBack Wait::leave_line() {
  const auto self = shared_from_this();
  HF_ASSERT(held_back.has_value());
  HeldBack was = std::move(*held_back);
  held_back.reset();
  session->cell->engine->drop_timer(was.timer);
  session->lines.at(was.lock->name).held_back.erase(was.place);
  was.lock->waits.erase(self);
  return was;
}

void Wait::cancel() {
  if (held_back) {
    const Error error(Code::cancelled, "the wait was cancelled");
    return leave_line().done(std::nullopt, &error);
  }
  if (acquire == 0) return;
  session->cell->engine->with_core(
      [&](Core& core, Instant now, Effects& fx) { core.cancel(acquire, now, fx); });
}

uint64_t max_hold_ms(const LockOptions& options) {
  const auto ms = static_cast<uint64_t>(options.max_hold.count());
  if (ms <= base::kLongestMaxHoldMs) return ms;
  throw Error(Code::invalid_argument, "max_hold is between 0 (no limit) and " +
                                          std::to_string(base::kLongestMaxHoldMs / 1000) +
                                          " seconds");
}

locks::LockRequest to_request(std::string_view name, const LockOptions& options) {
  locks::LockRequest request{std::string(name), to_core(options.mode), options.permits,
                             options.capacity};
  if (options.capacity != 0) request.kind = base::LockKind::kSemaphore;
  if (options.election) request.kind = base::LockKind::kElection;
  return request;
}

namespace {

std::vector<std::shared_ptr<GrantState>> grants_of(const std::shared_ptr<SessionState>& session,
                                                   const std::vector<LockWish>& wishes,
                                                   Claimant claimant,
                                                   const client::Granted& granted) {
  std::vector<std::shared_ptr<GrantState>> grants;
  for (size_t i = 0; i < wishes.size(); ++i) {
    auto lock = client::make_process_bound<LockState>(session, wishes[i].name, wishes[i].options);
    grants.push_back(GrantState::make(lock, granted.tokens.at(i).value, claimant));
    grants.back()->permit_numbers = granted.numbers_of(i);
  }
  return grants;
}

}  // namespace
}  // namespace detail

PendingAcquire Session::acquire_all_async(std::vector<LockWish> wishes,
                                          std::optional<nanoseconds> timeout, AllDone done,
                                          Agent agent) {
  detail::check_timeout(timeout);
  auto wait = detail::make_wait(state_, timeout, agent);
  client::AcquireCall call;
  call.under = state_->name();
  for (const LockWish& wish : wishes) {
    call.locks.push_back(detail::to_request(wish.name, wish.options));
    if (call.reason.empty()) call.reason = wish.options.reason;
    if (call.value.empty()) call.value = wish.options.value;
    // The cell shows one end for all of them: the last.
    call.max_hold_ms = std::max(call.max_hold_ms, detail::max_hold_ms(wish.options));
  }
  auto finish = [session = state_, wait, wishes = std::move(wishes),
                 done = std::move(done)](client::Outcome&& outcome) {
    wait->end();
    if (const auto* granted = std::get_if<client::Granted>(&outcome)) {
      std::vector<Grant> grants;
      for (auto& state : detail::grants_of(session, wishes, wait->claimant, *granted)) {
        grants.push_back(Grant(std::move(state)));
      }
      done(std::move(grants), nullptr);
    } else if (const auto* failure = std::get_if<client::Failure>(&outcome)) {
      Error error = detail::to_error(*failure);
      done(std::nullopt, &error);
    } else {
      done(std::nullopt, nullptr);
    }
  };
  state_->cell->start(
      [call = std::move(call), wait](client::Core& core, client::Ref ref, base::Instant now,
                                     client::Effects& fx) mutable {
        call.agent = wait->begin();
        call.timeout = wait->left();
        wait->acquire = core.acquire(ref, std::move(call), now, fx);
      },
      std::move(finish));
  return PendingAcquire(std::move(wait));
}

std::optional<std::vector<Grant>> Session::acquire_all(std::vector<LockWish> wishes,
                                                       std::optional<nanoseconds> timeout) {
  state_->cell->check_may_wait();
  std::promise<std::optional<std::vector<Grant>>> promise;
  auto future = promise.get_future();
  acquire_all_async(
      std::move(wishes), timeout,
      [&promise](std::optional<std::vector<Grant>> grants, const Error* error) {
        if (error != nullptr) {
          promise.set_exception(std::make_exception_ptr(*error));
        } else {
          promise.set_value(std::move(grants));
        }
      },
      Agent::this_thread());
  return future.get();
}

}  // namespace holdfast
