#include "bindings/cli/wait/acquisition.h"

#include <algorithm>
#include <condition_variable>
#include <mutex>

#include "bindings/cli/guard/guard.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/wait/outer_run.h"
#include "rpc/loop/boottime.h"

namespace holdfast::cli {

namespace {

// A job ends a grace before its deadline: with the defaults, 7.55 s after the last renewal. So it
// outlasts 7 s in which the cell takes none.
constexpr int kRenewalsPerTtl = 20;
constexpr milliseconds kShortestInterval{100};

// What is left of -w. The cell gets a second to grant a free lock, however long the open took.
std::optional<nanoseconds> wait_left(const AcquireOptions& options, base::Instant ends) {
  const std::optional<nanoseconds> whole = options.timeout();
  if (!whole) return std::nullopt;
  return std::max(nanoseconds((ends - rpc::boottime_now()).ns),
                  std::min<nanoseconds>(*whole, std::chrono::seconds(1)));
}

// Collects the responses to several calls, and wakes the waiting thread only for the last one.
class Responses : public std::enable_shared_from_this<Responses> {
 public:
  explicit Responses(size_t calls) : errors_(calls), missing_(calls) {}

  Finished callback_for(size_t call) {
    return [self = shared_from_this(), call](const Error* error) {
      std::unique_lock guard(self->mutex_);
      if (error != nullptr) self->errors_[call] = *error;
      if (--self->missing_ > 0) return;
      guard.unlock();
      self->complete_.notify_one();
    };
  }
  bool wait_for(nanoseconds patience) {
    std::unique_lock guard(mutex_);
    return complete_.wait_for(guard, patience, [this] { return missing_ == 0; });
  }
  std::optional<Error> first_error() {
    const std::scoped_lock guard(mutex_);
    const auto failed = std::ranges::find_if(errors_, [](const auto& each) { return !!each; });
    return failed == errors_.end() ? std::nullopt : *failed;
  }

 private:
  std::mutex mutex_;
  std::condition_variable complete_;
  std::vector<std::optional<Error>> errors_;
  size_t missing_;
};

}  // namespace

struct Acquisition::State : std::enable_shared_from_this<State> {
  mutable std::mutex mutex;
  Bell bell;
  AcquireOptions options;
  Guard* guard_process = nullptr;  // not to be used once abandoned
  std::optional<Session> session;
  std::vector<Grant> grants;
  bool answered = false;
  std::optional<Error> error;  // of opening or acquiring
  std::optional<Error> lost;
  std::string lost_lock;
  std::optional<std::string> session_loss;
  Deadline deadline;            // only ever grows
  base::Instant certain_until;  // the same
  base::Instant max_hold_ends = base::kNever;
  base::Instant confirmed_until;
  bool is_confirming = false;
  bool in_jeopardy = false;
  bool abandoned = false;  // nobody wants the session any more

  void settle(std::vector<Grant> granted, const Error* failure) {
    const std::scoped_lock guard(mutex);
    answered = true;
    if (abandoned) return;
    grants = std::move(granted);
    if (!grants.empty()) move_end(grants.front().deadline());
    if (options.max_hold.count() != 0) {
      max_hold_ends = rpc::boottime_now() + base::Duration::from_ms(options.max_hold.count());
    }
    if (failure != nullptr) error = *failure;
    bell.ring();
  }
  void note_loss(const Error& why, const std::string& lock = "") {
    const std::scoped_lock guard(mutex);
    if (!lost) {
      lost = why;
      lost_lock = lock;
    }
    bell.ring();
  }
  void note_session_loss(const Error& why) {
    note_loss(why);
    const std::scoped_lock guard(mutex);
    session_loss = why.what();
  }
  void note_renewal(Deadline renewed) {
    const std::scoped_lock guard(mutex);
    move_end(renewed);
    in_jeopardy = false;
    bell.ring();
  }
  void note_jeopardy() {
    const std::scoped_lock guard(mutex);
    in_jeopardy = true;
    bell.ring();
  }

  // The steps of confirm() behind its renewal, which is certain `until` then: one for each lock.
  void verify_from(size_t index, Cell cell, base::Instant until) {
    std::unique_lock guard(mutex);
    if (index >= grants.size()) {
      guard.unlock();
      return end_confirming(until, nullptr);
    }
    const std::string name = grants[index].lock();
    const uint64_t token = grants[index].token();
    guard.unlock();
    cell.verify_async(
        name, token,
        [=, self = shared_from_this()](std::optional<bool> is_held, const Error* failure) {
          if (is_held == true) return self->verify_from(index + 1, cell, until);
          if (failure == nullptr) {
            self->note_loss(
                Error(Code::lock_lost, "lost lock '" + name + "': it was taken away by force"),
                name);
          }
          self->end_confirming({}, failure);
        });
  }
  void end_confirming(base::Instant until, const Error* failure) {
    if (failure != nullptr && !is_outage(*failure)) note_loss(*failure);
    const std::scoped_lock guard(mutex);
    confirmed_until = std::max(confirmed_until, until);
    is_confirming = false;
    bell.ring();
  }

  // Call it with the mutex held.
  void move_end(Deadline renewed) {
    deadline = std::max(deadline, renewed);
    if (!session) return;
    const base::Instant now = rpc::boottime_now();  // first: the end may come out too early
    const base::Duration left{session->remaining().count()};
    if (left.ns > 0) certain_until = std::max(certain_until, now + left);
  }
};

Acquisition::Acquisition(const Cell& cell, const AcquireOptions& options, Guard* guard_process)
    : cell_(cell) {
  if (const auto timeout = options.timeout()) {
    wait_ends_ = rpc::boottime_now() + base::Duration::from_ms(timeout->count());
  }
  begin(options, guard_process);
}

bool Acquisition::has_run_out() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->session && rpc::boottime_now() >= state_->certain_until;
}

void Acquisition::begin_again() {
  abandon(false);
  const std::shared_ptr<const State> earlier = state_;
  begin(earlier->options, earlier->guard_process);
}

void Acquisition::begin(const AcquireOptions& options, Guard* guard_process) {
  const auto state = state_ = std::make_shared<State>();
  state->options = options;
  state->guard_process = guard_process;
  SessionOptions session_options;
  session_options.ttl = options.lease_ttl();
  session_options.reason = options.reason;
  session_options.hold_at_least = options.at_least;
  session_options.ride_out = options.ride_out;
  session_options.on_renewed = [state](Deadline renewed) { state->note_renewal(renewed); };
  session_options.on_jeopardy = [state](std::chrono::nanoseconds) { state->note_jeopardy(); };
  session_options.on_lost = [state](const Error& why) { state->note_session_loss(why); };
  const Callback<Session> acquire = [state, ends = wait_ends_](std::optional<Session> session,
                                                               const Error* error) {
    if (!session) return state->settle({}, error);
    {
      const std::scoped_lock guard(state->mutex);
      if (state->abandoned) return;
      state->session = session;
      state->move_end(session->deadline());
      if (state->guard_process != nullptr) state->guard_process->set_lease(session->lease());
    }
    const auto keep = [state](std::optional<std::vector<Grant>> grants, const Error* failure) {
      if (!grants) return state->settle({}, failure);
      for (Grant& grant : *grants) {
        grant.on_lost(
            [state, name = grant.lock()](const Error& why) { state->note_loss(why, name); });
      }
      state->settle(std::move(*grants), failure);
    };
    session->acquire_all_async(state->options.wishes(), wait_left(state->options, ends), keep,
                               Agent::script());
  };
  // The destructor closes the cell, which waits for this callback.
  find_outer_run(cell_, [this, state, session_options, acquire](std::optional<std::string> outer,
                                                                const Error* error) mutable {
    if (!outer) return state->settle({}, error);
    session_options.caller = std::move(*outer);
    cell_.open_session_for_async(std::move(session_options), state->options.wishes(),
                                 Agent::script(), wait_left(state->options, wait_ends_), acquire);
  });
}

// A callback that hasn't quite returned may be the last to hold the state. So this waits for the
// end of the cell's thread, or the process could be gone before the lease is closed.
Acquisition::~Acquisition() {
  abandon(true);
}

// The session's callbacks hold the state, and the state holds the session: one of them has to let
// go.
void Acquisition::abandon(bool close_cell) {
  std::optional<Session> session;
  std::vector<Grant> grants;
  {
    const std::scoped_lock guard(state_->mutex);
    state_->abandoned = true;
    session.swap(state_->session);
    grants.swap(state_->grants);
  }
  // A release would cut a minimum hold short. Closing the lease doesn't.
  if (state_->options.at_least.count() == 0) grants.clear();
  if (close_cell) cell_.close();
}

int Acquisition::fd() const {
  return state_->bell.fd();
}
void Acquisition::clear_fd() {
  state_->bell.clear();
}

bool Acquisition::answered() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->answered;
}

bool Acquisition::acquired() const {
  const std::scoped_lock guard(state_->mutex);
  return !state_->grants.empty();
}

std::optional<Error> Acquisition::failure() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->error ? state_->error : state_->lost;
}

void Acquisition::rethrow() const {
  if (const auto why = failure()) throw Error(*why);
}

std::optional<Error> Acquisition::lost() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->lost;
}

std::string Acquisition::lost_lock() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->lost_lock;
}

std::string Acquisition::lock_names() const {
  const AcquireOptions& options = state_->options;
  std::string names = "'" + shown_name(options.lock) + "'";
  for (const std::string& name : options.more_locks) names += ", '" + shown_name(name) + "'";
  return (options.more_locks.empty() ? "lock " : "locks ") + names;
}

std::string Acquisition::loss_message(const Error& loss) const {
  return lost_lock().empty() ? "lost " + lock_names() + ": " + loss.what() : loss.what();
}

std::string Acquisition::with_cause(const std::string& problem) const {
  const std::string cause = session().loss_cause();
  return cause.empty() ? problem : problem + ": " + cause;
}

std::string Acquisition::why_expired() const {
  // First, since asking for the cause makes the library report a loss that is due.
  const std::string overdue = with_cause("the lease was not renewed in time");
  const std::scoped_lock guard(state_->mutex);
  return state_->session_loss.value_or(overdue);
}

bool Acquisition::has_lease() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->session && !state_->session->over();
}

bool Acquisition::in_jeopardy() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->in_jeopardy;
}

Deadline Acquisition::deadline() const {
  const std::scoped_lock guard(state_->mutex);
  const bool is_capped = state_->max_hold_ends < state_->certain_until && !state_->grants.empty();
  return is_capped ? state_->grants.front().deadline() : state_->deadline;
}

base::Instant Acquisition::certain_until() const {
  const std::scoped_lock guard(state_->mutex);
  return std::min(state_->certain_until, state_->max_hold_ends);
}

bool Acquisition::ends_by_max_hold() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->max_hold_ends <= state_->certain_until;
}

std::vector<uint64_t> Acquisition::tokens() const {
  const std::scoped_lock guard(state_->mutex);
  std::vector<uint64_t> tokens;
  for (const Grant& grant : state_->grants) tokens.push_back(grant.token());
  return tokens;
}

std::vector<uint32_t> Acquisition::permit_numbers() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->grants.front().permit_numbers();
}

std::string Acquisition::lease() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->session ? state_->session->lease() : "";
}

bool Acquisition::is_stale() const {
  const std::scoped_lock guard(state_->mutex);
  const auto ttl = base::Duration::from_ms(state_->options.lease_ttl().count());
  return state_->certain_until - rpc::boottime_now() < ttl * 3 / 5;
}

void Acquisition::confirm() {
  {
    const std::scoped_lock guard(state_->mutex);
    if (std::exchange(state_->is_confirming, true)) return;
  }
  session().renew_async([state = state_, cell = cell_](const Error* failure) {
    if (failure != nullptr) return state->end_confirming({}, failure);
    std::unique_lock guard(state->mutex);
    const base::Instant until = state->certain_until;
    guard.unlock();
    state->verify_from(0, cell, until);
  });
}

base::Instant Acquisition::confirmed_until() const {
  const std::scoped_lock guard(state_->mutex);
  return std::min(state_->confirmed_until, state_->max_hold_ends);
}

void Acquisition::renew_often() {
  session().renew_every(std::max(state_->options.lease_ttl() / kRenewalsPerTtl, kShortestInterval));
}

void Acquisition::set_stop_margin(std::chrono::nanoseconds margin) {
  session().set_stop_margin(std::chrono::ceil<std::chrono::milliseconds>(margin));
}

void Acquisition::set_end_note(const std::string& note) {
  session().set_end_note(note);
}

void Acquisition::release(milliseconds patience) {
  // Not under the mutex: release() waits for the cell's thread, which may be about to leave word.
  std::vector<Grant> grants;
  if (state_->options.at_least.count() != 0) {
    verify_held();
  } else {
    const std::scoped_lock guard(state_->mutex);
    grants.swap(state_->grants);
  }
  const auto responses = std::make_shared<Responses>(grants.size() + 1);
  for (size_t i = 0; i < grants.size(); ++i) grants[i].release_async(responses->callback_for(i));
  // In the same commit. A release that finds the lease gone assumes that this close overtook it, so
  // only the close's response shows whether another client had closed the lease.
  session().close_checked_async(responses->callback_for(grants.size()));
  // A closed session doesn't tell of its deadline. One that rides out has no end to wait for.
  const bool rides_out = state_->options.ride_out.count() != 0;
  const Deadline lease_ends = deadline();
  const bool is_complete = responses->wait_for(rides_out ? patience : lease_ends.remaining());
  if (const auto error = responses->first_error()) {
    if (error->code() != Code::lease_lost) throw Error(*error);
    throw Error(error->code(), "lost " + lock_names() + ": " + error->what(), error->detail());
  }
  if (is_complete) return;
  if (rides_out) throw Error(Code::unavailable, with_cause("no leader responded in time"));
  throw Error(Code::lock_lost, lock_names() + ": " + why_expired());
}

void Acquisition::verify_held() {
  const std::vector<LockWish> wishes = state_->options.wishes();
  const std::vector<uint64_t> held = tokens();
  for (size_t i = 0; i < held.size(); ++i) {
    if (cell_.verify(wishes[i].name, held[i])) continue;
    throw Error(Code::lock_lost, "lost lock '" + wishes[i].name +
                                     "': the cell says that it is no longer held with this token");
  }
}

Session Acquisition::session() const {
  const std::scoped_lock guard(state_->mutex);
  return state_->session.value();
}

OpenedLease Acquisition::detach() {
  return session().detach();
}

}  // namespace holdfast::cli
