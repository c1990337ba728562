// Passes each event to its handler (handlers/), and each question to the part that knows.
#include "bindings/cpp/src/core/core.h"

#include <algorithm>
#include <utility>

#include "bindings/cpp/src/core/handlers/acquiring.h"
#include "bindings/cpp/src/core/handlers/adopting.h"
#include "bindings/cpp/src/core/handlers/deadlines.h"
#include "bindings/cpp/src/core/handlers/leasing.h"
#include "bindings/cpp/src/core/handlers/releasing.h"
#include "bindings/cpp/src/core/handlers/renewing.h"
#include "bindings/cpp/src/core/handlers/reporting.h"
#include "bindings/cpp/src/core/handlers/responses.h"
#include "bindings/cpp/src/core/handlers/sending.h"
#include "bindings/cpp/src/core/handlers/stopping.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Instant;

namespace {

void lose_overdue(CoreState& s, Effects& fx) {
  leasing::watch_sessions(s, fx);
  for (const auto& hold : s.holds.take_overdue(s.now, fx)) releasing::give_back(s, 0, *hold, fx);
}

}  // namespace

Core::Core(Options options, uint64_t seed)
    : state_(std::make_unique<CoreState>(std::move(options), seed)) {}

Core::~Core() = default;

CoreState& Core::begin_event(Instant now) {
  // The driver calls on_timer() at next_timer(). If it is late, this process did not run.
  if (now - state_->now >= kShortestPause) {
    const Instant due = std::max(next_timer(), state_->now);
    if (due <= now - kShortestPause) state_->causes.on_pause(due, now);
  }
  state_->now = now;
  state_->calls.recycle();
  state_->sessions.recycle();
  return *state_;
}

// Handlers only queue ops. This sends them, and all else that is due.
void Core::end_event(Effects& fx) {
  CoreState& s = *state_;
  if (s.stop.is_over) return;
  sending::choose_cell(s, fx);
  s.router.close_replaced(fx);
  if (s.lifeline.close_if_useless(s.calls.count(OpKind::kRenew) > 0, s.now, fx)) {
    sending::repeat_renewals(s, fx);
  }
  sending::leave_closed_connections(s, fx);
  releasing::release_converted(s, fx);
  sending::send_queued(s, fx);
  sending::ask_nodes(s, fx);
  stopping::step(s, fx);
}

// -- callers' calls -------------------------------------------------------------------------------

CallId Core::open(Ref ref, OpenCall call, Instant now, Effects& fx,
                  std::optional<AcquireCall> first) {
  CoreState& s = begin_event(now);
  Op& op = leasing::open(s, ref, std::move(call));
  const CallId ahead = first ? acquiring::ask_ahead(s, op, std::move(*first)) : 0;
  end_event(fx);
  return ahead;
}

void Core::adopt(Ref ref, AdoptCall call, Instant now, Effects& fx) {
  adopting::adopt(begin_event(now), ref, std::move(call), fx);
  end_event(fx);
}

CallId Core::acquire(Ref ref, AcquireCall call, Instant now, Effects& fx) {
  const CallId id = acquiring::acquire(begin_event(now), ref, std::move(call), fx);
  end_event(fx);
  return id;
}

CallId Core::convert(Ref ref, ConvertCall call, Instant now, Effects& fx) {
  const CallId id = acquiring::convert(begin_event(now), ref, std::move(call), fx);
  end_event(fx);
  return id;
}

void Core::set_value(Ref ref, SetValueCall call, Instant now, Effects& fx) {
  CoreState& s = begin_event(now);
  if (const Session* session = s.living(call.session, ref, fx)) {
    s.submit(OpKind::kSetValue, ref, session->id, s.timeout(),
             locks::SetHoldValue{session->lease, std::move(call.lock), call.token,
                                 std::move(call.value)});
  }
  end_event(fx);
}

void Core::txn(Ref ref, SessionId session, locks::Txn body, Instant now, Effects& fx) {
  CoreState& s = begin_event(now);
  if (s.living(session, ref, fx) != nullptr) {
    s.submit(OpKind::kTxn, ref, session, base::kNever, std::move(body));
  }
  end_event(fx);
}

void Core::command(Ref ref, locks::Body body, Instant now, Effects& fx) {
  CoreState& s = begin_event(now);
  const OpKind kind = std::holds_alternative<locks::Txn>(body) ? OpKind::kTxn : OpKind::kCommand;
  s.submit(kind, ref, 0, s.timeout(), std::move(body));
  end_event(fx);
}

void Core::set_ttl(Ref ref, SessionId session, uint64_t ttl_ms, Instant now, Effects& fx) {
  renewing::set_ttl(begin_event(now), ref, session, ttl_ms, fx);
  end_event(fx);
}

void Core::renew_every(SessionId id, base::Duration interval, Instant now) {
  Sessions& sessions = begin_event(now).sessions;
  if (Session* session = sessions.find_alive(id)) sessions.renew_every(*session, interval);
}

void Core::set_stop_margin(SessionId id, base::Duration margin) {
  if (Session* session = state_->sessions.find_alive(id)) session->stop_margin = margin;
}

void Core::set_end_note(SessionId id, std::string note) {
  if (Session* session = state_->sessions.find_alive(id)) session->end_note = std::move(note);
}

void Core::note_loss_handler(SessionId id) {
  if (Session* session = state_->sessions.find_alive(id)) session->has_loss_handler = true;
}

void Core::cancel(CallId call, Instant now, Effects& fx) {
  CoreState& s = begin_event(now);
  Op* op = s.calls.find(call);
  if (op != nullptr && op->find<Ahead>() != nullptr) {
    acquiring::cancel_ahead(s, *op, fx);
  } else if (op != nullptr && op->ref != 0 && (op->may_queue() || op->kind == OpKind::kRead)) {
    acquiring::cancel(s, *op, fx);
  }
  end_event(fx);
}

void Core::hand_over(Hold& hold, base::AgentId owner) {
  state_->holds.hand_over(hold, owner);
}

void Core::release(Ref ref, Hold& hold, Instant asked_at, Instant now, Effects& fx) {
  releasing::release(begin_event(now), ref, hold, asked_at, fx);
  end_event(fx);
}

void Core::release(Ref ref, const LeaseName& bare, std::string lock, base::Token token, Instant now,
                   Effects& fx) {
  HF_ASSERT(bare.session == 0);
  releasing::submit(begin_event(now), ref, 0, {bare.lease, std::move(lock), token});
  end_event(fx);
}

void Core::renew(Ref ref, const LeaseName& lease, Instant now, Effects& fx) {
  renewing::renew(begin_event(now), ref, lease, fx);
  end_event(fx);
}

void Core::renew_sessions(Ref ref, Instant now, Effects& fx) {
  renewing::renew_all(begin_event(now), ref, fx);
  end_event(fx);
}

void Core::close(Ref ref, const LeaseName& lease, Instant now, Effects& fx, std::string note) {
  leasing::close(begin_event(now), ref, lease, std::move(note), fx);
  end_event(fx);
}

void Core::detach(SessionId session, Instant now, Effects& fx) {
  leasing::detach(begin_event(now), session, fx);
  end_event(fx);
}

CallId Core::read(Ref ref, RepeatableRequest request, Instant now, Effects& fx) {
  const CallId id = sending::read(begin_event(now), ref, std::move(request));
  end_event(fx);
  return id;
}

void Core::status(Ref ref, Instant now, Effects& fx, StatusRequest asked) {
  CoreState& s = begin_event(now);
  s.surveys.begin(ref, asked, now, s.timeout());
  end_event(fx);
}

void Core::shut_down(Instant now, Effects& fx) {
  if (state_->stop.until != base::kNever) return;
  for (const stopping::OpenSession& each : stopping::end_calls(begin_event(now), fx)) {
    each.may_close ? close(0, {each.id, {}}, now, fx) : detach(each.id, now, fx);
  }
  state_->stop.until = now + stopping::kShutdownWait;
  end_event(fx);
}

// -- events ---------------------------------------------------------------------------------------

void Core::on_connected(ConnectionId connection, Instant now, Effects& fx, Route route) {
  CoreState& s = begin_event(now);
  sending::on_connected(s, connection, route, fx);
  reporting::on_connected(s, connection, route, fx);
  end_event(fx);
}

void Core::on_needs_relay(ConnectionId connection, bool only_local, Instant now, Effects& fx) {
  begin_event(now).router.on_needs_relay(connection, only_local, now, fx);
  end_event(fx);
}

void Core::on_progress(ConnectionId connection, Instant now, Effects& fx) {
  CoreState& s = begin_event(now);
  if (!HF_MUTANT(arriving_bytes_unheard)) {
    sending::on_heard(s, connection, fx);
    s.router.on_progress(connection, now);
  }
  if (s.lifeline.is(connection)) s.lifeline.on_progress(now);
  if (connection == s.router.presumed_leader()) s.lifeline.on_bulk(now);
  end_event(fx);
}

void Core::on_disconnected(ConnectionId connection, const std::string& why, Instant now,
                           Effects& fx) {
  CoreState& s = begin_event(now);
  reporting::on_disconnected(s, connection, why, fx);
  sending::close_kept(s, connection, fx);
  s.router.on_disconnected(connection, why, now);
  if (s.lifeline.is(connection)) s.lifeline.on_disconnected(now);
  if (!HF_MUTANT(calls_end_with_connection)) sending::leave_connection(s, connection, fx);
  end_event(fx);
}

void Core::on_turned_away(ConnectionId connection, const Failure& why, Instant now, Effects& fx) {
  CoreState& s = begin_event(now);
  reporting::on_disconnected(s, connection, why.message, fx);
  sending::on_turned_away(s, connection, why, fx);
  end_event(fx);
}

void Core::on_response(RequestId request, Response response, Instant now, Effects& fx) {
  CoreState& s = begin_event(now);
  // A lease whose time is up is lost or suspended, whatever the response says. After a stop of the
  // process, the driver may see the response before the timer.
  if (!HF_MUTANT(answer_before_deadline)) leasing::watch_sessions(s, fx);
  if (Op* op = s.calls.find_sent(request)) responses::on_response(s, *op, response, fx);
  end_event(fx);
}

void Core::on_timer(Instant now, Effects& fx) {
  CoreState& s = begin_event(now);
  while (Op* op = s.calls.due(now)) {
    op->deadline <= now ? deadlines::on_deadline(s, *op, fx) : s.outbox.resubmit(*op);
  }
  lose_overdue(s, fx);
  s.router.on_timer(s.outbox.load(), now, fx);
  if (s.surveys.awaits_first_response()) s.router.demote_overdue_attempts(now, fx);
  end_event(fx);
}

void Core::check_deadlines(Instant now, Effects& fx) {
  lose_overdue(begin_event(now), fx);
  end_event(fx);
}

void Core::on_slow_callback(Instant began, Instant now) {
  state_->causes.on_slow_callback(began, now);
}

Instant Core::next_timer() const {
  const CoreState& s = *state_;
  if (s.stop.is_over) return base::kNever;
  return std::min({s.calls.next_timer(), s.sessions.next_watch(), s.holds.next_timer(),
                   s.router.next_timer(), s.lifeline.next_timer(), s.surveys.next_timer(),
                   s.stop.until, s.lifeline.route() != 0 ? s.sessions.next_due() : base::kNever,
                   s.router.leader() != 0 ? s.outbox.next_timer() : base::kNever});
}

// -- what is known --------------------------------------------------------------------------------

bool Core::owes() {
  bool found = false;
  state_->calls.for_each([&](const Op& op) { found |= is_owed(op); });
  return found;
}

bool Core::was_sent(CallId call) {
  const Op* op = state_->calls.find(call);
  return op != nullptr && op->attempts > 0;
}

// A closed session stays known until the cell has confirmed the close.
std::string Core::loss_cause(SessionId id, Instant now) {
  CoreState& s = *state_;
  if (std::string cause = s.causes.of_loss(id); !cause.empty()) return cause;
  const Session* session = s.sessions.find(id);
  if (session == nullptr) return {};
  if (!session->alive) return s.causes.of_outage(session->good_sent, now);
  // A renewal is sent after a third of the TTL at the latest.
  const bool is_overdue = now - session->good_sent > session->ttl * 2 / 5;
  return is_overdue ? s.causes.of_late_renewal(*session, now) : "";
}

std::string Core::loss_cause(const Hold& hold, Instant now) {
  if (hold.loss()) return hold.loss_cause();
  return state_->holds.keeps(hold) ? loss_cause(hold.session(), now) : "";
}

std::string Core::outage_cause(Instant since, Instant now) const {
  return state_->causes.of_outage(since, now);
}

const Session* Core::session(SessionId id) {
  return state_->sessions.find(id);
}
const Router& Core::router() const {
  return state_->router;
}
size_t Core::under_way() const {
  return state_->calls.size();
}
size_t Core::questions() const {
  return state_->calls.count(OpKind::kQuestion);
}
void Core::check_invariants() {
  state_->check_invariants();
}

}  // namespace holdfast::client
