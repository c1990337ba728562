// Lock and Grant: the waits that go through one object, and the holds that come of them.
#include <holdfast/holdfast.h>

#include <algorithm>

#include "bindings/cpp/src/api/cell_state.h"

namespace holdfast {
namespace detail {

using base::Duration;
using base::Instant;

namespace {

// A max_hold ends by the clock, also while its timer has not fired yet.
bool has_run_out(Instant ends) {
  return ends != base::kNever && rpc::boottime_now() >= ends;
}

}  // namespace

LockState::LockState(std::shared_ptr<SessionState> own_session, std::string own_name,
                     LockOptions own_options)
    : session(std::move(own_session)), name(std::move(own_name)), options(std::move(own_options)) {}

// -- waiting --------------------------------------------------------------------------------------

void LockState::acquire(const std::shared_ptr<Wait>& wait, Lock::Done done) {
  const uint64_t owner = wait->claimant.owner;
  if (session->cell->engine->stopping() || session->over) return send(wait, std::move(done));
  if (is_held_by(owner)) {
    const Error error(Code::already_held,
                      "this thread holds '" + name + "' through this object already");
    return done(std::nullopt, &error);
  }
  const auto line = session->lines.find(name);
  const bool is_crowded = line != session->lines.end() && (!line->second.held_back.empty() ||
                                                           session->cell->waits_at_cell >= kCrowd);
  if (is_crowded && !wait->tries && !session->agents.has_claims(owner)) {
    return hold_back(wait, std::move(done));
  }
  send(wait, std::move(done));
}

void LockState::hold_back(const std::shared_ptr<Wait>& wait, Lock::Done done) {
  auto& line = session->lines.at(name).held_back;
  const Engine::TimerId timer = session->cell->engine->at(
      wait->until, [wait] { wait->leave_line().done(std::nullopt, nullptr); });
  wait->held_back = {shared_from_this(), std::move(done), line.insert(line.end(), wait), timer};
  waits.insert(wait);
}

void LockState::send_held_back() {
  const auto found = session->lines.find(name);
  Line& line = found->second;
  while (!line.held_back.empty() && (line.at_cell == 0 || session->cell->waits_at_cell < kCrowd)) {
    const std::shared_ptr<Wait> wait = line.held_back.front();
    Wait::HeldBack was = wait->leave_line();
    was.lock->send(wait, std::move(was.done));
  }
  if (line.at_cell == 0) session->lines.erase(found);
}

void LockState::send(const std::shared_ptr<Wait>& wait, Lock::Done done) {
  Engine& engine = *session->cell->engine;
  if (engine.stopping() || session->over) {
    const Error error(Code::lease_lost, "the session is over");
    return done(std::nullopt, &error);
  }
  ++session->lines[name].at_cell;
  ++session->cell->waits_at_cell;
  AcquireCall call;
  call.under = session->name();
  call.agent = wait->begin();
  call.locks = {to_request(name, options)};
  call.reason = options.reason;
  call.value = options.value;
  call.timeout = wait->left();
  call.max_hold_ms = max_hold_ms(options);
  waits.insert(wait);
  Ref ref =
      engine.expect([self = shared_from_this(), wait, done = std::move(done)](Outcome&& outcome) {
        self->on_outcome(wait, done, std::move(outcome));
      });
  engine.with_core([&](Core& core, Instant now, Effects& fx) {
    wait->acquire = core.acquire(ref, std::move(call), now, fx);
  });
}

void LockState::on_outcome(const std::shared_ptr<Wait>& wait, const Lock::Done& done,
                           Outcome&& outcome) {
  waits.erase(wait);
  wait->end();
  --session->lines.at(name).at_cell;
  --session->cell->waits_at_cell;
  send_held_back();
  if (auto* granted = std::get_if<client::Granted>(&outcome)) {
    const uint64_t token = granted->tokens.at(0).value;
    auto grant = GrantState::make(shared_from_this(), token, wait->claimant);
    grant->permit_numbers = granted->numbers_of(0);
    done(Grant(std::move(grant)), nullptr);
  } else if (auto* failure = std::get_if<Failure>(&outcome)) {
    const Error error = to_error(*failure);
    done(std::nullopt, &error);
  } else {
    done(std::nullopt, nullptr);
  }
}

void LockState::cancel_all() {
  const auto all = waits;  // callbacks may begin new ones
  for (const auto& wait : all) wait->cancel();
}

bool LockState::is_held_by(uint64_t owner) {
  const std::lock_guard lock(mutex);
  return std::ranges::any_of(holds, [owner](const auto& each) {
    return each.second.owner == owner && !each.second.taken;
  });
}

bool LockState::held() {
  if (!session->alive()) return false;  // also in a forked child, which must not touch the mutex
  const uint64_t caller = client::this_agent();
  const std::lock_guard lock(mutex);
  const auto is_good = [](const Hold& hold) { return !hold.taken && !has_run_out(hold.ends); };
  for (auto hold = holds.rbegin(); hold != holds.rend(); ++hold) {
    if (hold->second.owner == caller) return is_good(hold->second);
  }
  return !holds.empty() && is_good(holds.rbegin()->second);
}

// -- holding --------------------------------------------------------------------------------------

namespace {

std::atomic<uint64_t> last_grant_id{0};

Instant end_of_hold(Instant since, milliseconds max_hold) {
  return max_hold.count() == 0 ? base::kNever : since + Duration::from_ms(max_hold.count());
}

}  // namespace

GrantState::GrantState(std::shared_ptr<LockState> own_lock, uint64_t own_token)
    : lock(std::move(own_lock)),
      id(++last_grant_id),
      token(own_token),
      mode(lock->options.capacity != 0 ? Mode::shared : lock->options.mode),
      since(rpc::boottime_now()),
      ends(end_of_hold(since, lock->options.max_hold)) {}

std::shared_ptr<GrantState> GrantState::make(std::shared_ptr<LockState> lock, uint64_t token,
                                             Claimant claimant) {
  auto grant = client::make_process_bound<GrantState>(lock, token);
  grant->claimant_ = claimant;
  lock->session->agents.add(claimant);
  lock->session->grants.emplace(grant->id, grant);
  if (grant->ends != base::kNever) {
    grant->max_hold_timer_ =
        lock->session->cell->engine->at(grant->ends, [weak = std::weak_ptr(grant)] {
          const auto overdue = weak.lock();
          if (overdue && !overdue->released) overdue->on_max_hold();
        });
  }
  const std::lock_guard guard(lock->mutex);
  lock->holds[grant->id] = {.owner = claimant.owner, .ends = grant->ends};
  return grant;
}

Duration GrantState::left() const {
  if (released || taken) return {};
  const Duration of_session = lock->session->left();
  if (ends == base::kNever) return of_session;
  return std::clamp(ends - rpc::boottime_now(), Duration{}, of_session);
}

Error GrantState::why_taken() const {
  const char* why =
      is_overdue_ ? "' was held for longer than its max_hold" : "' was taken away by force";
  return Error(Code::lock_lost, "'" + lock->name + why);
}

// The holder is told first: it must not believe in the hold when the cell passes it on.
void GrantState::on_max_hold() {
  if (taken || lock->session->over) return;
  is_overdue_ = true;
  take_away(why_taken());
  if (!lock->options.release_by_hand) give_back_soon(nullptr);
}

void GrantState::take_away(const Error& why) {
  {
    const std::lock_guard guard(lock->mutex);
    if (const auto hold = lock->holds.find(id); hold != lock->holds.end()) {
      hold->second.taken = true;
    }
  }
  taken = true;
  auto watcher = lock->session->watchers.extract(id);
  if (!watcher.empty()) watcher.mapped()(why);
}

void GrantState::hand_over(uint64_t owner) {
  SessionState& session = *lock->session;
  session.cell->check_fork();
  {
    const std::lock_guard guard(lock->mutex);
    const auto hold = lock->holds.find(id);
    if (hold == lock->holds.end()) return;  // released
    hold->second.owner = owner;
  }
  session.cell->run([self = shared_from_this(), &session, owner] {
    if (!session.grants.contains(self->id)) return;
    session.agents.remove(self->claimant_);
    self->claimant_.owner = owner;
    session.agents.add(self->claimant_);
  });
}

void GrantState::release(Finished done) {
  if (released.exchange(true)) {
    Error error(Code::not_held, "'" + lock->name + "' was released already");
    if (done) done(&error);
    return;
  }
  {
    const std::lock_guard guard(lock->mutex);
    lock->holds.erase(id);
  }
  auto releasing = [self = shared_from_this(), done, is_late = has_run_out(ends)] {
    self->lock->session->watchers.erase(self->id);
    if (is_late) self->on_max_hold();
    const bool is_given_back = self->is_overdue_ && !self->lock->options.release_by_hand;
    if (!is_given_back) return self->give_back_soon(done);
    const Error error = self->why_taken();
    if (done) done(&error);
  };
  CellState& cell = *lock->session->cell;
  if (cell.engine->on_thread()) return releasing();
  if (!cell.engine->run(std::move(releasing)) && done) {
    Error error(Code::not_held, "'" + lock->name + "' was released when the cell was closed");
    done(&error);
  }
}

// Until the conversion's outcome is there, nobody knows what the token is.
void GrantState::give_back_soon(Finished done) {
  if (converting == nullptr) return give_back(std::move(done));
  release_waits_ = true;
  after_converting_ = std::move(done);
  converting->cancel();
}

void GrantState::give_back(Finished done) {
  SessionState& session = *lock->session;
  if (ends != base::kNever) session.cell->engine->drop_timer(max_hold_timer_);
  session.agents.remove(claimant_);
  session.watchers.erase(id);
  session.grants.erase(id);
  Engine& engine = *session.cell->engine;
  if (session.closed || engine.stopping()) {
    Error error(Code::not_held, "'" + lock->name + "' was released with its session");
    if (done) done(&error);
    return;
  }
  Ref ref = 0;
  if (done) ref = engine.expect(report(done));
  engine.with_core([&](Core& core, Instant now, Effects& fx) {
    core.release(ref, session.name(), lock->name, {token}, now, fx, is_overdue_);
  });
}

void GrantState::convert(const std::shared_ptr<Wait>& wait, Mode to, Callback<bool> done) {
  const auto refuse = [&](Code code, const std::string& why) {
    Error error(code, "'" + lock->name + "' " + why);
    done(std::nullopt, &error);
  };
  Engine& engine = *lock->session->cell->engine;
  const bool is_late = is_overdue_ || (!released && has_run_out(ends));
  if (engine.stopping() || lock->session->over || is_late) {
    return refuse(Code::lock_lost, "was lost");
  }
  if (released) return refuse(Code::not_held, "was released already");
  if (converting) return refuse(Code::invalid_argument, "waits for another mode already");
  converting = wait;
  Ref ref = engine.expect([self = shared_from_this(), to, done](Outcome&& outcome) {
    self->on_converted(to, done, std::move(outcome));
  });
  client::ConvertCall call{lock->session->id, wait->begin(), lock->name,
                           {token},           to_core(to),   wait->left()};
  engine.with_core([&](Core& core, Instant now, Effects& fx) {
    wait->acquire = core.convert(ref, std::move(call), now, fx);
  });
}

void GrantState::on_converted(Mode to, const Callback<bool>& done, Outcome&& outcome) {
  converting->end();
  converting = nullptr;
  auto self = shared_from_this();
  if (const auto* granted = std::get_if<client::Granted>(&outcome)) {
    token = granted->tokens.at(0).value;
    mode = to;
    done(true, nullptr);
  } else if (const auto* failure = std::get_if<Failure>(&outcome)) {
    Error error = to_error(*failure);
    done(std::nullopt, &error);
  } else {
    done(false, nullptr);
  }
  if (std::exchange(release_waits_, false)) give_back(std::exchange(after_converting_, nullptr));
}

}  // namespace detail

// -- the handles ----------------------------------------------------------------------------------

PendingAcquire::PendingAcquire(std::shared_ptr<detail::Wait> wait) : wait_(std::move(wait)) {}

void PendingAcquire::cancel() {
  wait_->session->cell->run([wait = wait_] { wait->cancel(); });
}

Lock::Lock(std::shared_ptr<detail::LockState> state) : state_(std::move(state)) {}

PendingAcquire Lock::acquire_async(std::optional<nanoseconds> timeout, Done done, Agent agent) {
  detail::check_timeout(timeout);
  auto wait = detail::make_wait(state_->session, timeout, agent);
  if (!state_->session->cell->run([lock = state_, wait, done] { lock->acquire(wait, done); })) {
    const Error error(Code::lease_lost, "the connection to the cell was closed");
    done(std::nullopt, &error);
  }
  return PendingAcquire(std::move(wait));
}

namespace {

// The promise is shared with the callback, which may come from the cell's thread.
Lock::Done fulfil(std::shared_ptr<std::promise<std::optional<Grant>>> promise) {
  return [promise = std::move(promise)](std::optional<Grant> grant, const Error* error) {
    if (error != nullptr) {
      promise->set_exception(std::make_exception_ptr(*error));
    } else {
      promise->set_value(std::move(grant));
    }
  };
}

}  // namespace

std::future<std::optional<Grant>> Lock::acquire_async(std::optional<nanoseconds> timeout) {
  auto promise = std::make_shared<std::promise<std::optional<Grant>>>();
  auto future = promise->get_future();
  acquire_async(timeout, fulfil(std::move(promise)));
  return future;
}

std::optional<Grant> Lock::acquire(std::optional<nanoseconds> timeout) {
  detail::check_timeout(timeout);
  state_->session->cell->check_may_wait();
  auto promise = std::make_shared<std::promise<std::optional<Grant>>>();
  auto future = promise->get_future();
  acquire_async(timeout, fulfil(std::move(promise)), Agent::this_thread());
  return future.get();
}

std::optional<Grant> Lock::try_acquire() {
  return acquire(nanoseconds(0));
}

void Lock::cancel() {
  state_->session->cell->run([lock = state_] { lock->cancel_all(); });
}

const std::string& Lock::name() const {
  return state_->name;
}
Mode Lock::mode() const {
  return state_->options.mode;
}
bool Lock::held() const {
  return state_->held();
}
bool Lock::locked() {
  return !info().holders.empty();
}

LockInfo Lock::info() {
  return Cell(state_->session->cell).describe(state_->name);
}

void Lock::info_async(Callback<LockInfo> done) {
  Cell(state_->session->cell).describe_async(state_->name, std::move(done));
}

Grant::Grant(std::shared_ptr<detail::GrantState> state) : state_(std::move(state)) {}
Grant::Grant(Grant&&) noexcept = default;

Grant& Grant::operator=(Grant&& other) noexcept {
  if (this == &other) return *this;
  Grant old(std::move(*this));  // released at the end of this
  state_ = std::move(other.state_);
  return *this;
}

Grant::~Grant() {
  if (state_ == nullptr || state_->lock->session->cell->forked() || state_->released) return;
  state_->release(nullptr);
}

uint64_t Grant::token() const {
  return state_->token;
}
Mode Grant::mode() const {
  return state_->mode;
}
const std::string& Grant::lock() const {
  return state_->lock->name;
}
std::vector<uint32_t> Grant::permit_numbers() const {
  return state_->permit_numbers;
}
bool Grant::held() const {
  return state_->held();
}
Deadline Grant::deadline() const {
  const Deadline of_session = state_->lock->session->deadline;
  if (state_->ends == base::kNever) return of_session;
  return std::min(of_session, detail::to_deadline(state_->ends));
}
nanoseconds Grant::remaining() const {
  return nanoseconds(state_->left().ns);
}

PendingAcquire Grant::convert_async(Mode mode, std::optional<nanoseconds> timeout,
                                    Callback<bool> done, Agent agent) {
  detail::check_timeout(timeout);
  auto wait = detail::make_wait(state_->lock->session, timeout, agent);
  bool running = wait->session->cell->run(
      [state = state_, wait, mode, done] { state->convert(wait, mode, done); });
  if (!running) {
    Error error(Code::lock_lost, "the connection to the cell was closed");
    done(std::nullopt, &error);
  }
  return PendingAcquire(std::move(wait));
}

bool Grant::convert(Mode mode, std::optional<nanoseconds> timeout) {
  return detail::wait_for_value<bool>(*state_->lock->session->cell, [&](Callback<bool> done) {
    convert_async(mode, timeout, std::move(done), Agent::this_thread());
  });
}

bool Grant::upgrade(std::optional<nanoseconds> timeout) {
  return convert(Mode::exclusive, timeout);
}

void Grant::downgrade() {
  convert(Mode::shared);
}

void Grant::set_value_async(std::string value, Finished done) {
  const auto& state = *state_;
  if (state.released) {
    Error error(Code::not_held, "'" + state.lock->name + "' was released already");
    if (done) done(&error);
    return;
  }
  client::SetValueCall call{
      state.lock->session->id, state.lock->name, {state.token}, std::move(value)};
  state.lock->session->cell->start(
      [call = std::move(call)](client::Core& core, client::Ref ref, base::Instant now,
                               client::Effects& fx) { core.set_value(ref, call, now, fx); },
      detail::report(std::move(done)));
}

void Grant::set_value(std::string value) {
  detail::wait_for_finished(*state_->lock->session->cell, [&](Finished done) {
    set_value_async(std::move(value), std::move(done));
  });
}

void Grant::hand_over(Agent to) {
  state_->hand_over(to.id);
}

void Grant::release() {
  detail::wait_for_finished(*state_->lock->session->cell,
                            [&](Finished done) { state_->release(std::move(done)); });
}

void Grant::release_async(Finished done) {
  state_->lock->session->cell->check_fork();
  state_->release(done ? std::move(done) : [](const Error*) {});
}

void Grant::on_lost(std::function<void(const Error& why)> callback) {
  state_->lock->session->cell->run([state = state_, callback = std::move(callback)] {
    detail::SessionState& session = *state->lock->session;
    if (state->released || session.closed) return;
    if (session.over) return callback(Error(Code::lock_lost, "the lock was lost with its session"));
    if (state->taken) return callback(state->why_taken());
    session.watchers[state->id] = callback;
  });
}

}  // namespace holdfast
