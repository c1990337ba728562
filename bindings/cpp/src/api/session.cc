// Session: a lease that is renewed, and who is told when it ends.
#include <holdfast/holdfast.h>

#include <algorithm>
#include <utility>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/api/loss_forwarder.h"
#include "bindings/cpp/src/core/lease_time.h"
#include "bindings/cpp/src/core/router.h"
#include "lockcore/base/lease_text.h"
#include "lockcore/locks/validate.h"

namespace holdfast {
namespace detail {

SessionState::SessionState(std::shared_ptr<CellState> own_cell, SessionOptions own_options,
                           const client::Opened& opened)
    : cell(std::move(own_cell)),
      options(std::move(own_options)),
      id(opened.session),
      lease(opened.lease),
      secret(opened.secret),
      cell_id(cell->engine->core().router().cell_id()),
      certainty(opened.certainty),
      ttl_ms(opened.ttl_ms),
      deadline(to_deadline(opened.deadline)),
      deadline_from(opened.deadline) {}

std::shared_ptr<SessionState> SessionState::watching(const std::shared_ptr<CellState>& cell,
                                                     SessionOptions options,
                                                     const client::Opened& opened) {
  auto state = client::make_process_bound<SessionState>(cell, std::move(options), opened);
  if (handles_loss(state->options.on_lost)) cell->engine->core().note_loss_handler(state->id);
  cell->engine->watch_session(opened.session,
                              [weak = std::weak_ptr(state)](const client::SessionEvent& event) {
                                if (auto session = weak.lock()) session->on_event(event);
                              });
  return state;
}

SessionState::~SessionState() {
  if (stays_open || certainty->has_ended()) return;
  cell->engine->run([engine = cell->engine.get(), name = name()] {
    engine->with_core([&](Core& core, Instant now, Effects& fx) { core.close(0, name, now, fx); });
  });
}

base::Duration SessionState::left() const {
  return cell->is_open() ? certainty->left(rpc::boottime_now()) : base::Duration{};
}

bool SessionState::is_over(Instant now) const {
  const base::Duration ride_out = base::Duration::from_ms(options.ride_out.count());
  return !cell->is_open() || certainty->until() <= now - ride_out;
}

void SessionState::wake_waiters() {
  for (auto& tell : std::exchange(waiters, {})) {
    if (!tell()) waiters.push_back(std::move(tell));
  }
}

// to_deadline() is not monotonic, so the direction of the move decides.
void SessionState::update_deadline() {
  const Instant until = certainty->until();
  if (certainty->has_ended() || until == deadline_from) return;
  const auto [sooner, later] = std::minmax({deadline.load(), to_deadline(until)});
  deadline = until < deadline_from ? sooner : later;
  deadline_from = until;
}

void SessionState::on_event(const client::SessionEvent& event) {
  if (std::holds_alternative<client::Closed>(event.what)) {
    closed = true;
    watchers.clear();
  } else if (std::holds_alternative<client::DeadlineMoved>(event.what)) {
    update_deadline();
    if (options.on_renewed) options.on_renewed(deadline);
  } else if (const auto* jeopardy = std::get_if<client::Jeopardy>(&event.what)) {
    if (options.on_jeopardy) options.on_jeopardy(nanoseconds(jeopardy->left.ns));
  } else if (std::holds_alternative<client::Suspended>(event.what)) {
    if (const auto callback = on_suspended) callback();
  } else if (std::holds_alternative<client::Resumed>(event.what)) {
    if (const auto callback = on_resumed) callback();
  } else if (const auto* lost = std::get_if<client::HoldLost>(&event.what)) {
    if (auto watcher = watchers.extract(lost->hold)) watcher.mapped()(to_error(lost->why));
  } else {
    const Error error = to_error(std::get<client::Lost>(event.what).why);
    const auto told = std::exchange(watchers, {});
    if (options.on_lost) options.on_lost(error);
    for (const auto& [hold, callback] : told) callback(error);
  }
  wake_waiters();
}

}  // namespace detail

Session::Session(std::shared_ptr<detail::SessionState> state) : state_(std::move(state)) {}

Lock Session::lock(std::string_view name, LockOptions options) {
  state_->cell->check_fork();
  detail::check_lock(name, options);
  return Lock(
      client::make_process_bound<detail::LockState>(state_, std::string(name), std::move(options)));
}

Lock Session::shared_lock(std::string_view name, std::string reason) {
  return lock(name, {Mode::shared, std::move(reason)});
}

Lock Session::semaphore(std::string_view name, uint32_t capacity, uint32_t permits,
                        std::string reason) {
  return lock(name, detail::semaphore_options(capacity, permits, std::move(reason)));
}

Lock Session::election(std::string_view name, std::string value, std::string reason) {
  return lock(name, {.reason = std::move(reason), .election = true, .value = std::move(value)});
}

std::string Session::lease() const {
  return base::lease_text(state_->lease);
}
std::string Session::secret() const {
  return base::hex_text(state_->secret);
}
milliseconds Session::ttl() const {
  return milliseconds(state_->ttl_ms.load());
}
bool Session::alive() const {
  return state_->left().ns > 0;
}
bool Session::suspended() const {
  const Instant now = rpc::boottime_now();
  return state_->certainty->until() <= now && !state_->is_over(now);
}
bool Session::over() const {
  return state_->is_over(rpc::boottime_now());
}
Deadline Session::deadline() const {
  return state_->deadline;
}
nanoseconds Session::remaining() const {
  return nanoseconds(state_->left().ns);
}

void Session::on_suspended(std::function<void()> callback) {
  state_->cell->run(
      [state = state_, callback = std::move(callback)] { state->on_suspended = callback; });
}

void Session::on_resumed(std::function<void()> callback) {
  state_->cell->run(
      [state = state_, callback = std::move(callback)] { state->on_resumed = callback; });
}

void Session::renew_async(Finished done) {
  state_->cell->start([name = state_->name()](Core& core, Ref ref, Instant now,
                                              Effects& fx) { core.renew(ref, name, now, fx); },
                      detail::report(std::move(done)));
}

void Session::renew() {
  detail::wait_for_finished(*state_->cell, [&](Finished done) { renew_async(std::move(done)); });
}

void Session::renew_every(milliseconds interval) {
  if (interval.count() <= 0) throw Error(Code::invalid_argument, "an interval must be above 0");
  const auto ms = std::min(static_cast<uint64_t>(interval.count()), base::kMaxLeaseTtlMs);
  state_->cell->run([state = state_, ms] {
    state->cell->engine->with_core([&](Core& core, Instant now, Effects&) {
      core.renew_every(state->id, client::ttl_of(ms), now);
    });
  });
}

void Session::set_stop_margin(milliseconds margin) {
  if (margin.count() < 0) throw Error(Code::invalid_argument, "a margin must not be negative");
  const auto ms = std::min(static_cast<uint64_t>(margin.count()), base::kMaxLeaseTtlMs);
  state_->cell->run([state = state_, ms] {
    state->cell->engine->with_core([&](Core& core, Instant, Effects&) {
      core.set_stop_margin(state->id, client::ttl_of(ms));
    });
  });
}

void Session::set_ttl_async(milliseconds ttl, Finished done) {
  const auto ttl_ms = static_cast<uint64_t>(std::max<int64_t>(ttl.count(), 0));
  if (const auto error = locks::validate_ttl("lease's TTL", ttl_ms)) {
    throw detail::to_error(client::to_failure(*error));
  }
  state_->cell->start(
      [session = state_, ttl_ms](Core& core, Ref ref, Instant now, Effects& fx) {
        core.set_ttl(ref, session->id, ttl_ms, now, fx);
        session->update_deadline();  // before the cell can hear of a shorter TTL
      },
      detail::report([session = state_, ttl_ms, done = std::move(done)](const Error* error) {
        const bool may_be_shorter = error != nullptr && error->code() != Code::unsupported;
        if (error == nullptr || (may_be_shorter && ttl_ms < session->ttl_ms))
          session->ttl_ms = ttl_ms;
        if (done) done(error);
      }));
}

void Session::set_ttl(milliseconds ttl) {
  detail::wait_for_finished(*state_->cell,
                            [&](Finished done) { set_ttl_async(ttl, std::move(done)); });
}

void Session::set_end_note(std::string note) {
  if (const auto error = locks::validate_text("note", note, base::kMaxReasonBytes)) {
    throw detail::to_error(client::to_failure(*error));
  }
  state_->cell->run([state = state_, note = std::move(note)] {
    state->cell->engine->core().set_end_note(state->id, note);
  });
}

void Session::close_checked_async(Finished done) {
  state_->cell->check_fork();
  auto report = [tell = detail::report(std::move(done))](client::Outcome&& outcome) {
    const auto* closed = std::get_if<client::Done>(&outcome);
    if (closed == nullptr || !closed->was_lease_gone) return tell(std::move(outcome));
    tell(client::Failure{Code::lease_lost, "the lease had already expired or been closed", {}});
  };
  if (!state_->certainty->end()) return report(client::Done{.was_lease_gone = true});
  state_->closed = true;
  state_->cell->start([name = state_->name()](Core& core, Ref ref, Instant now,
                                              Effects& fx) { core.close(ref, name, now, fx); },
                      std::move(report));
}

void Session::close_async(Finished done) {
  close_checked_async([done = detail::or_ignore(std::move(done))](const Error* error) {
    // Closing the cell cancels the call, but closes its sessions too.
    const bool is_closed =
        error == nullptr || error->code() == Code::lease_lost || error->code() == Code::cancelled;
    done(is_closed ? nullptr : error);
  });
}

void Session::close() {
  detail::wait_for_finished(*state_->cell, [&](Finished done) { close_async(std::move(done)); });
}

void Session::close_lease_async(Finished done) {
  if (!state_->certainty->has_ended()) {  // its grants would stay held while others get the locks
    const Error error(Code::invalid_argument, "the session is still open: call close() first");
    return detail::or_ignore(std::move(done))(&error);
  }
  auto close = [session = state_](Core& core, Ref ref, Instant now, Effects& fx) {
    // In another cell, the lease's ID may belong to another client.
    if (core.router().cell_id() != session->cell_id) return fx.complete(ref, client::Done{});
    core.close(ref, {0, session->lease}, now, fx);
  };
  auto on_closed = [done = detail::or_ignore(std::move(done))](const Error* error) {
    done(error != nullptr && error->code() == Code::lease_not_found ? nullptr : error);
  };
  state_->cell->start(std::move(close), detail::report(std::move(on_closed)));
}

OpenedLease Session::detach() {
  state_->cell->check_fork();
  if (!state_->certainty->end()) {
    const std::string cause = state_->closed ? "" : loss_cause();
    throw Error(Code::lease_lost,
                client::with_cause("the session is closed or has expired", cause));
  }
  state_->closed = true;
  detail::CallEnd end;
  auto detaching = [&] {
    state_->cell->engine->with_core(
        [&](Core& core, Instant now, Effects& fx) { core.detach(state_->id, now, fx); });
    end.tell(nullptr);
  };
  if (state_->cell->run(detaching)) end.wait();
  return {lease(), secret(), ttl(), deadline()};
}

}  // namespace holdfast
