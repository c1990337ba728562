// Lock and Grant: the waits that go through one object, and the holds that come of them.
#include <holdfast/holdfast.h>

#include <algorithm>
#include <cstring>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/api/loss_forwarder.h"

namespace holdfast {

namespace detail {

LockState::LockState(std::shared_ptr<SessionState> own_session, std::string own_name,
                     LockOptions own_options)
    : cell(own_session->cell),
      session(std::move(own_session)),
      name(std::move(own_name)),
      options(std::move(own_options)) {}

LockState::LockState(std::shared_ptr<CellState> own_cell, uint64_t own_ttl_ms, std::string own_name,
                     LockOptions own_options)
    : cell(std::move(own_cell)),
      ttl_ms(own_ttl_ms),
      name(std::move(own_name)),
      options(std::move(own_options)) {}

void LockState::note_refusal(Agent asker) {
  const std::lock_guard guard(mutex);
  // With the callback forms, a thread may have another acquire that succeeded.
  const auto is_askers = [&](const auto& each) { return each.second.asker == asker; };
  if (std::ranges::none_of(holds, is_askers)) add_loser(asker);
}

// Nobody tells the object when a thread ends, so it forgets the oldest threads.
void LockState::add_loser(Agent asker) {
  constexpr size_t kMaxLosers = 16384;
  if (losers.size() >= kMaxLosers) losers.erase(losers.begin());
  losers.insert(asker);
}

Grant LockState::make_grant(std::shared_ptr<LockState> lock, std::shared_ptr<SessionState> session,
                            std::shared_ptr<client::Hold> hold, Agent owner, Agent asker) {
  lock->cell->sessions.retain(session->id);
  const std::lock_guard guard(lock->mutex);
  lock->holds[hold->facts.id] = {owner, asker, hold};
  lock->losers.erase(asker);
  return Grant(client::make_process_bound<GrantState>(lock, std::move(session), std::move(hold)));
}

namespace {

// One acquire through a Lock. Its functions run on the engine's thread, also while that stops.
struct Acquiring {
  std::shared_ptr<LockState> lock;
  std::shared_ptr<Wait> wait;
  Agent agent;
  Lock::Done done;
};

void begin_acquire(Acquiring acquiring);

// Without a failure, the lock was busy.
void refuse_acquire(const Acquiring& acquiring, const Failure* failure) {
  acquiring.lock->waits.erase(acquiring.wait);
  acquiring.lock->note_refusal(acquiring.wait->asker);
  if (failure == nullptr) return acquiring.done(std::nullopt, nullptr);
  const Error error = to_error(*failure);
  acquiring.done(std::nullopt, &error);
}

void end_acquire(const Acquiring& acquiring, const std::shared_ptr<SessionState>& session,
                 const Outcome& outcome) {
  const auto& [lock, wait, agent, done] = acquiring;
  if (const auto* granted = std::get_if<client::Granted>(&outcome)) {
    lock->waits.erase(wait);
    return done(LockState::make_grant(lock, session, granted->holds.at(0), agent, wait->asker),
                nullptr);
  }
  const auto* failure = std::get_if<Failure>(&outcome);
  const bool is_lost =
      failure != nullptr && failure->code == Code::lease_lost && session->certainty->has_ended();
  if (is_lost && lock->session == nullptr) return begin_acquire(acquiring);
  refuse_acquire(acquiring, failure);
}

// All but its session.
AcquireCall call_of(const Acquiring& acquiring) {
  const LockState& lock = *acquiring.lock;
  AcquireCall call{.under = {},
                   .agent = {acquiring.agent.id},
                   .locks = {to_request(lock.name, lock.options)},
                   .reason = lock.options.reason,
                   .value = lock.options.value,
                   .timeout = acquiring.wait->left(rpc::boottime_now()),
                   .terms = {to_terms(lock.options)}};
  call.terms[0].object = reinterpret_cast<uintptr_t>(&lock);  // its grants keep it alive
  return call;
}

void acquire_under(const std::shared_ptr<SessionState>& session, Acquiring acquiring) {
  const auto wait = acquiring.wait;
  Engine& engine = *wait->cell->engine;
  AcquireCall call = call_of(acquiring);
  call.under = session->name();
  const Ref ref = engine.expect([session, acquiring = std::move(acquiring)](Outcome&& outcome) {
    end_acquire(acquiring, session, outcome);
  });
  engine.with_core([&](Core& core, Instant now, Effects& fx) {
    wait->call = core.acquire(ref, std::move(call), now, fx);
  });
}

void begin_acquire(Acquiring acquiring) {
  LockState& lock = *acquiring.lock;
  if (lock.session != nullptr) return acquire_under(lock.session, std::move(acquiring));
  lock.cell->sessions.provide(
      lock.ttl_ms, acquiring.wait, call_of(acquiring),
      [acquiring](const std::shared_ptr<SessionState>& session, const Failure* failure) {
        if (failure != nullptr) return refuse_acquire(acquiring, failure);
        acquire_under(session, acquiring);
      });
}

void fail_not_held(const GrantState& grant, const std::string& why, const Finished& done) {
  const Error error(Code::not_held, "'" + grant.lock->name + "' " + why);
  if (done) done(&error);
}

// A lost session gives all its grants the same error, which names no lock.
Error with_lock_name(const Error& why, const std::string& lock) {
  if (why.code() == Code::lock_lost) return why;
  auto detail = why.detail();
  detail.emplace_back("lock", lock);
  return Error(why.code(), client::lock_lost(lock, why.what()).message, std::move(detail));
}

// Gives the hold back, once; `done` may be empty.
void release_grant(const std::shared_ptr<GrantState>& grant, Finished done) {
  if (grant->released.exchange(true)) {
    if (!grant->was_lost) return fail_not_held(*grant, "was released already", done);
    const Error error(Code::not_held, grant->release_error);
    if (done) done(&error);
    return;
  }
  const Instant asked_at = rpc::boottime_now();
  const bool was_lost = grant->hold->left(asked_at).ns == 0;
  grant->hold->give_up();
  {
    const std::lock_guard guard(grant->lock->mutex);
    const auto holding = grant->lock->holds.extract(grant->hold->facts.id);
    if (was_lost) grant->lock->add_loser(holding.mapped().asker);
  }
  Engine& engine = *grant->cell().engine;
  auto release = [&engine, grant, asked_at, was_lost](Finished taken) {
    grant->session->watchers.erase(grant->hold->facts.id);
    grant->hold->set_has_loss_handler(false);
    // After a pause the program may see the deadline first. The log must still name this lock.
    if (was_lost && !engine.stopping()) {
      engine.with_core([](Core& core, Instant now, Effects& fx) { core.check_deadlines(now, fx); });
    }
    const bool is_awaited = taken != nullptr;
    auto note_loss = [weak = std::weak_ptr(grant), tell = std::move(taken)](const Error* error) {
      const auto lost =
          error != nullptr && error->code() == Code::lock_lost ? weak.lock() : nullptr;
      if (lost) {
        lost->release_error = error->what();
        lost->was_lost = true;
      }
      tell(error);
    };
    const Ref ref = is_awaited ? engine.expect(report(std::move(note_loss))) : 0;
    engine.with_core([&](Core& core, Instant now, Effects& fx) {
      core.release(ref, *grant->hold, asked_at, now, fx);
    });
    grant->cell().sessions.let_go(grant->session->id);
    grant->session->wake_waiters();
  };
  if (!engine.run(std::move(release), done))
    fail_not_held(*grant, "was released when the connection to the cell was closed", done);
}

// On the engine's thread. False: the grant's session is suspended, and the caller has time left.
bool tell_if_held(const GrantState& grant, Instant until, const Callback<bool>& done) {
  const Instant now = rpc::boottime_now();
  if (grant.is_over(now)) {
    const auto loss = grant.hold->loss();
    const bool is_given_back = grant.released || grant.session->closed || !grant.cell().is_open();
    const std::string name = "'" + grant.lock->name + "'";
    const Failure lost = client::lock_lost(
        grant.lock->name, grant.cell().engine->core().loss_cause(*grant.hold, now));
    const Error error = loss            ? to_error(*loss)
                        : is_given_back ? Error(Code::not_held, name + " was released already")
                                        : to_error(lost);
    done(std::nullopt, &error);
    return true;
  }
  const bool is_held = grant.hold->left(now).ns > 0;
  if (is_held || until <= now) done(is_held, nullptr);
  return is_held || until <= now;
}

}  // namespace
}  // namespace detail

PendingAcquire::PendingAcquire(std::shared_ptr<detail::Wait> wait) : wait_(std::move(wait)) {}

void PendingAcquire::cancel() {
  wait_->cell->run([wait = wait_] { wait->cancel(); });
}

// Older programs receive these results as their base classes.
static_assert(sizeof(AcquireResult<Grant>) == sizeof(std::optional<Grant>));
static_assert(sizeof(GrantFuture) == sizeof(std::future<std::optional<Grant>>));

Lock::Lock(std::shared_ptr<detail::LockState> state) : state_(std::move(state)) {}

PendingAcquire Lock::acquire_async(std::optional<nanoseconds> timeout, Done done, Agent agent) {
  done = detail::or_ignore(std::move(done));
  auto wait = client::make_process_bound<detail::Wait>(state_->cell, state_->session, timeout);
  auto begin = [lock = state_, wait, agent](Done taken) {
    lock->waits.insert(wait);
    detail::begin_acquire({lock, wait, agent, std::move(taken)});
  };
  if (!state_->cell->run(std::move(begin), done)) {
    const Error error(Code::lease_lost, "the connection to the cell was closed");
    done(std::nullopt, &error);
  }
  return PendingAcquire(std::move(wait));
}

GrantFuture Lock::acquire_async(std::optional<nanoseconds> timeout) {
  auto promise = std::make_shared<std::promise<std::optional<Grant>>>();
  auto future = promise->get_future();
  auto fulfil = [promise](std::optional<Grant> grant, const Error* error) {
    if (error == nullptr) promise->set_value(std::move(grant));
    if (error != nullptr) promise->set_exception(std::make_exception_ptr(*error));
    *promise = {};  // may free the result
  };
#ifdef __GLIBCXX__
  // A program's ThreadSanitizer sees get() wait for the third word of libstdc++'s shared state. It
  // must hear that we set that word, and overlook the promise's own work, which it sees in part.
  void** shared = nullptr;
  std::memcpy(&shared, static_cast<const void*>(&future), sizeof shared);
  acquire_async(timeout, [fulfil, word = shared + 2](auto grant, const Error* error) {
    HF_TELL_SANITIZER(__tsan_release, word);
    HF_TELL_SANITIZER(AnnotateIgnoreWritesBegin, __FILE__, __LINE__);
    fulfil(std::move(grant), error);
    HF_TELL_SANITIZER(AnnotateIgnoreWritesEnd, __FILE__, __LINE__);
  });
#else
  acquire_async(timeout, std::move(fulfil));
#endif
  return future;
}

AcquireResult<Grant> Lock::acquire(std::optional<nanoseconds> timeout) {
  return detail::wait_for_optional<Grant>(*state_->cell, [&](Done done) {
    acquire_async(timeout, std::move(done), Agent::this_thread());
  });
}

AcquireResult<Grant> Lock::try_acquire() {
  return acquire(nanoseconds(0));
}

void Lock::cancel() {
  state_->cell->run([lock = state_] {
    const auto waits = lock->waits;  // callbacks may begin new ones
    for (const auto& wait : waits) wait->cancel();
  });
}

const std::string& Lock::name() const {
  return state_->name;
}
Mode Lock::mode() const {
  return state_->options.mode;
}
bool Lock::held() const {
  if (!state_->cell->is_open()) return false;  // a forked child must not touch the mutex
  const std::lock_guard guard(state_->mutex);
  const auto& holds = state_->holds;
  if (holds.empty()) return false;
  const auto own = std::find_if(holds.rbegin(), holds.rend(), [](const auto& each) {
    return each.second.owner == Agent::this_thread();
  });
  const auto is_good = [now = rpc::boottime_now()](const auto& each) {
    return each.second.hold->left(now).ns > 0;
  };
  if (own != holds.rend()) return is_good(*own);
  // The caller may mean any of the grants, or one that it has lost.
  return !state_->losers.contains(Agent::this_thread()) && std::ranges::all_of(holds, is_good);
}
bool Lock::locked() {
  return !info().holders.empty();
}

LockInfo Lock::info() {
  return Cell(state_->cell).describe(state_->name);
}

void Lock::info_async(Callback<LockInfo> done) {
  Cell(state_->cell).describe_async(state_->name, std::move(done));
}

static const auto& unmoved(const std::shared_ptr<detail::GrantState>& state) {
  if (state == nullptr) throw Error(Code::not_held, "this Grant was moved to another object");
  return state;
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
  if (state_ == nullptr || state_->cell().forked() || state_->released) return;
  detail::release_grant(state_, nullptr);
}

uint64_t Grant::token() const {
  return unmoved(state_)->hold->token().value;
}
Mode Grant::mode() const {
  return static_cast<Mode>(unmoved(state_)->hold->mode());
}
const std::string& Grant::lock() const {
  return unmoved(state_)->lock->name;
}
std::vector<uint32_t> Grant::permit_numbers() const {
  return unmoved(state_)->hold->facts.permit_numbers;
}
bool Grant::held() const {
  return remaining().count() > 0;
}
bool Grant::over() const {
  return state_ == nullptr || state_->is_over(rpc::boottime_now());
}
Deadline Grant::deadline() const {
  const Deadline of_session = unmoved(state_)->session->deadline;
  const Instant ends = state_->hold->facts.ends;
  return ends == base::kNever ? of_session : std::min(of_session, detail::to_deadline(ends));
}
nanoseconds Grant::remaining() const {
  const bool may_hold = state_ != nullptr && state_->cell().is_open();
  return nanoseconds(may_hold ? state_->hold->left(rpc::boottime_now()).ns : 0);
}

void Grant::wait_held_async(std::optional<nanoseconds> timeout, Callback<bool> done) {
  done = detail::or_ignore(std::move(done));
  const Instant until = detail::Wait(unmoved(state_)->lock->cell, nullptr, timeout).until;
  auto begin = [grant = state_, until](Callback<bool> taken) {
    if (detail::tell_if_held(*grant, until, taken)) return;
    grant->session->waiters.emplace_back(
        [grant, until, taken] { return detail::tell_if_held(*grant, until, taken); });
    if (until == base::kNever) return;
    grant->cell().engine->call_at(until, [weak = std::weak_ptr(grant->session)] {
      if (const auto session = weak.lock()) session->wake_waiters();
    });
  };
  if (state_->cell().run(std::move(begin), done)) return;
  const Error error(Code::not_held,
                    "'" + lock() + "' was released when the connection to the cell was closed");
  done(std::nullopt, &error);
}

bool Grant::wait_held(std::optional<nanoseconds> timeout) {
  return detail::wait_for_value<bool>(unmoved(state_)->cell(), [&](Callback<bool> done) {
    wait_held_async(timeout, std::move(done));
  });
}

PendingAcquire Grant::convert_async(Mode mode, std::optional<nanoseconds> timeout,
                                    Callback<bool> done, Agent agent) {
  const auto& cell = unmoved(state_)->lock->cell;
  auto wait = client::make_process_bound<detail::Wait>(cell, state_->session, timeout);
  const auto report = [wait, done = detail::or_ignore(std::move(done))](client::Outcome&& outcome) {
    const auto* failure = std::get_if<client::Failure>(&outcome);
    if (failure == nullptr) return done(std::holds_alternative<client::Granted>(outcome), nullptr);
    const Error error = detail::to_error(*failure);
    done(std::nullopt, &error);
  };
  const bool runs = state_->cell().run([grant = state_, wait, mode, agent, report] {
    client::Engine& engine = *grant->cell().engine;
    const Ref ref = engine.expect(report);
    engine.with_core([&](Core& core, Instant now, Effects& fx) {
      wait->call = core.convert(
          ref, {grant->hold, {agent.id}, detail::to_core(mode), wait->left(now)}, now, fx);
    });
  });
  if (!runs) report(client::Failure{Code::lock_lost, "the connection to the cell was closed", {}});
  return PendingAcquire(std::move(wait));
}

bool Grant::convert(Mode mode, std::optional<nanoseconds> timeout) {
  return detail::wait_for_value<bool>(unmoved(state_)->cell(), [&](Callback<bool> done) {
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
  const auto& state = *unmoved(state_);
  if (state.released) return detail::fail_not_held(state, "was released already", done);
  client::SetValueCall call{state.session->id, state.lock->name, state.hold->token(),
                            std::move(value)};
  state.cell().start([call = std::move(call)](Core& core, Ref ref, Instant now,
                                              Effects& fx) { core.set_value(ref, call, now, fx); },
                     detail::report(std::move(done)));
}

void Grant::set_value(std::string value) {
  detail::wait_for_finished(unmoved(state_)->cell(), [&](Finished done) {
    set_value_async(std::move(value), std::move(done));
  });
}

void Grant::hand_over(Agent to) {
  unmoved(state_)->cell().check_fork();
  {
    const std::lock_guard guard(state_->lock->mutex);
    const auto hold = state_->lock->holds.find(state_->hold->facts.id);
    if (hold == state_->lock->holds.end()) return;  // released
    hold->second.owner = to;
    hold->second.asker = Agent::this_thread();
  }
  state_->cell().run(
      [grant = state_, to] { grant->cell().engine->core().hand_over(*grant->hold, {to.id}); });
}

void Grant::release() {
  detail::wait_for_finished(unmoved(state_)->cell(),
                            [&](Finished done) { detail::release_grant(state_, std::move(done)); });
}

void Grant::release_async(Finished done) {
  unmoved(state_)->cell().check_fork();
  detail::release_grant(state_, detail::or_ignore(std::move(done)));
}

void Grant::on_lost(std::function<void(const Error& why)> callback) {
  const bool is_handler = detail::handles_loss(callback);
  unmoved(state_)->cell().run([state = state_, is_handler,
                               callback = detail::or_ignore(std::move(callback))] {
    detail::SessionState& session = *state->session;
    if (state->released || session.closed) return;
    if (const auto loss = state->hold->loss()) return callback(detail::to_error(*loss));
    state->hold->set_has_loss_handler(is_handler);
    // A release removes the watcher only on this thread, which may be telling of a loss by then.
    session.watchers[state->hold->facts.id] = [weak = std::weak_ptr(state), callback](auto& why) {
      if (const auto grant = weak.lock(); grant && !grant->released) {
        callback(detail::with_lock_name(why, grant->lock->name));
      }
    };
  });
}

}  // namespace holdfast
