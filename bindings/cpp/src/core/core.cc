// Core: callers' calls, events, and what is sent again to another node.
#include "bindings/cpp/src/core/core.h"

#include <algorithm>

#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;
using base::kNever;

Core::Core(Options options, uint64_t seed) : options_(std::move(options)), random_(seed) {}

// -- callers' calls -------------------------------------------------------------------------------

void Core::open(Ref ref, OpenCall call, Instant now, Effects& fx) {
  begin_event();
  Op& op = calls_.make(OpKind::kOpen, ref, now + options_.request_timeout);
  op.keep = call.keep;
  op.renew_by_hand = call.renew_by_hand;
  op.ttl = Duration::from_ms(static_cast<int64_t>(call.ttl_ms));
  op.make_command().body = locks::OpenLease{
      call.ttl_ms, call.lock_delay_ms, {}, std::move(call.owner), call.drop_on_disconnect,
      call.caller, call.min_hold_ms};
  outbox_.submit(op);
  settle(now, fx);
}

CallId Core::acquire(Ref ref, AcquireCall call, Instant now, Effects& fx) {
  begin_event();
  CallId id = 0;
  const Session* session = call.under.session == 0 ? nullptr : living(call.under.session, ref, fx);
  const uint64_t object = call.terms.empty() ? 0 : call.terms.front().object;
  if (holds_.is_held_by(object, call.agent)) {
    const std::string& name = call.locks.front().name;
    const std::string why = "this thread holds '" + name + "' through this object already";
    fx.completions.push_back({ref, Failure{Code::already_held, why, {}}});
  } else if (session != nullptr || call.under.session == 0) {
    Op& op = make_under(call.under.session, OpKind::kAcquire, ref, kNever);
    id = op.id();
    const base::LeaseId lease = session != nullptr ? session->lease : call.under.lease;
    begin_acquire(op, std::move(call), lease, now);
  }
  settle(now, fx);
  return id;
}

void Core::begin_acquire(Op& op, AcquireCall call, base::LeaseId lease, Instant now) {
  set_patience(op, call.timeout, now);
  auto& body = op.make_command().body.emplace<locks::Acquire>();
  body.lease = lease;
  // Under a bare lease other processes acquire too, and none knows what the others have counted.
  body.holder = {op.session != 0 ? ++last_holder_ : std::max<uint64_t>(random_.next(), 1)};
  body.locks = std::move(call.locks);
  body.wait = op.wait;
  body.reason = std::move(call.reason);
  body.value = std::move(call.value);
  // The cell shows one end for all of them: the last.
  for (const HoldTerms& terms : call.terms) {
    body.max_hold_ms = std::max(body.max_hold_ms, terms.max_hold_ms);
  }
  waits_.begin(op, call.agent, std::move(call.terms));
}

void Core::set_value(Ref ref, SetValueCall call, Instant now, Effects& fx) {
  begin_event();
  if (Session* session = living(call.session, ref, fx)) {
    Op& op = make_under(session->id, OpKind::kSetValue, ref, now + options_.request_timeout);
    op.make_command().body = locks::SetHoldValue{session->lease, std::move(call.lock), call.token,
                                                 std::move(call.value)};
    outbox_.submit(op);
  }
  settle(now, fx);
}

void Core::command(Ref ref, locks::Body body, Instant now, Effects& fx) {
  begin_event();
  const OpKind kind = std::holds_alternative<locks::Txn>(body) ? OpKind::kTxn : OpKind::kCommand;
  Op& op = calls_.make(kind, ref, now + options_.request_timeout);
  op.make_command().body = std::move(body);
  outbox_.submit(op);
  settle(now, fx);
}

Session* Core::living(SessionId id, Ref ref, Effects& fx) {
  Session* session = sessions_.find(id);
  if (session != nullptr && session->alive) return session;
  fx.completions.push_back({ref, Failure{Code::lease_lost, "the session is over", {}}});
  return nullptr;
}

void Core::set_patience(Op& op, const std::optional<Duration>& timeout, Instant now) {
  op.wait = !timeout || timeout->ns > 0;
  if (op.wait && timeout) {
    // What goes beyond the end of time has none.
    if (timeout->ns < kNever.ns - now.ns) op.deadline = now + *timeout;
  } else if (!op.wait || op.session == 0) {
    // A session's own end bounds its waits; a bare lease's isn't known here.
    op.deadline = now + options_.request_timeout;
    op.deadline_until_sent = op.wait;
  }
}

void Core::cancel(CallId call, Instant now, Effects& fx) {
  begin_event();
  Op* op = calls_.find(call);
  if (op != nullptr && op->ref != 0 && (op->may_queue() || op->kind == OpKind::kRead)) {
    cancel_op(*op, now, fx);
  }
  settle(now, fx);
}

void Core::cancel_op(Op& op, Instant now, Effects& fx) {
  if (op.attempts == 0 || op.kind == OpKind::kRead) {
    conclude(op, Failure{Code::cancelled, "the wait was cancelled", {}}, fx);
  } else if (op.giving_up == GivingUp::kNo) {
    give_up(op, GivingUp::kCancelled, now);
  } else {
    op.giving_up = GivingUp::kCancelled;
  }
}

void Core::release(Ref ref, const LeaseName& bare, std::string lock, base::Token token, Instant now,
                   Effects& fx) {
  begin_event();
  HF_ASSERT(bare.session == 0);
  send_release(ref, 0, {bare.lease, std::move(lock), token}, now);
  settle(now, fx);
}

void Core::send_release(Ref ref, SessionId session, locks::Release body, Instant now) {
  const Instant deadline = ref != 0 ? now + options_.request_timeout : kNever;
  Op& op = make_under(session, OpKind::kRelease, ref, deadline);
  op.make_command().body = std::move(body);
  outbox_.submit(op);
}

void Core::renew(Ref ref, const LeaseName& lease, Instant now, Effects& fx) {
  begin_event();
  const Instant deadline = now + options_.request_timeout;
  if (lease.session == 0) {
    Op& op = calls_.make(OpKind::kRenew, ref, deadline);
    renewal_of(op, {}).leases.push_back(lease.lease);
    outbox_.submit(op);
  } else if (const Session* session = living(lease.session, ref, fx)) {
    send_renewal(*session, ref, deadline);
  }
  settle(now, fx);
}

void Core::renew_sessions(Ref ref, Instant now, Effects& fx) {
  begin_event();
  if (sessions_.alive() == 0) {
    fx.completions.push_back({ref, Done{}});
    return settle(now, fx);
  }
  Op& op = calls_.make(OpKind::kRenew, ref, now + options_.request_timeout);
  sessions_.take_turn(now, op.sessions, renewal_of(op, numbers_.client()).leases);
  outbox_.submit(op);
  settle(now, fx);
}

CallId Core::read(Ref ref, RepeatableRequest request, Instant now, Effects& fx) {
  begin_event();
  const auto* events = std::get_if<EventsRequest>(&request);
  const bool waits = events != nullptr && events->wait_ms != 0;
  const auto* get = std::get_if<GetRequest>(&request);
  const auto* keys = std::get_if<KeysRequest>(&request);
  const bool anywhere = (get != nullptr && (get->stale || get->anywhere)) ||
                        (keys != nullptr && (keys->stale || keys->anywhere)) ||
                        std::holds_alternative<SqlRequest>(request) ||
                        std::holds_alternative<WhoamiRequest>(request);
  const OpKind kind = anywhere ? OpKind::kReadAnywhere : OpKind::kRead;
  Op& op = calls_.make(kind, ref, waits ? kNever : now + options_.request_timeout);
  op.wait = waits;
  std::visit([&](auto& value) { op.request = std::move(value); }, request);
  outbox_.submit(op);
  const CallId id = op.id();
  settle(now, fx);
  return id;
}

void Core::status(Ref ref, Instant now, Effects& fx, StatusRequest asked) {
  begin_event();
  surveys_.begin(ref, asked, now, now + options_.request_timeout);
  settle(now, fx);
}

// -- events ---------------------------------------------------------------------------------------

void Core::begin_event() {
  calls_.recycle();
  sessions_.recycle();
}

void Core::on_connected(ConnectionId connection, Instant now, Effects& fx) {
  begin_event();
  router_.on_connected(connection, now, questions_);
  settle(now, fx);
}

void Core::on_disconnected(ConnectionId connection, const std::string& why, Instant now,
                           Effects& fx) {
  begin_event();
  router_.on_disconnected(connection, why, now);
  if (!HF_MUTANT(calls_end_with_connection)) requeue_in_flight(connection, now, fx);
  settle(now, fx);
}

void Core::on_turned_away(ConnectionId connection, const Failure& why, Instant now, Effects& fx) {
  begin_event();
  router_.on_turned_away(connection, why, now);
  requeue_in_flight(connection, now, fx);
  if (const std::optional<Failure> refusal = router_.refusal()) {
    // A session's calls go on waiting: its files may be mended before its lease ends.
    calls_.for_each([&](Op& op) {
      if (op.ref == 0 || !op.queued || op.session != 0) return;
      if (op.attempts == 0 && !is_owed(op)) conclude(op, *refusal, fx);
    });
  }
  settle(now, fx);
}

void Core::on_response(RequestId request, Response response, Instant now, Effects& fx) {
  begin_event();
  // A lease whose time is up is lost, whatever this says: after a stop of the process the answer
  // may be looked at before the timer.
  if (!HF_MUTANT(answer_before_deadline)) watch_sessions(now, fx);
  Op* op = calls_.find_sent(request);
  if (op == nullptr) return settle(now, fx);  // of an earlier attempt, or of nobody's any more
  ConnectionId from = op->connection;
  outbox_.land(*op);
  const base::Error* error = std::get_if<base::Error>(&response);
  const auto* answer = std::get_if<locks::Answer>(&response);
  if (answer != nullptr && error == nullptr) error = std::get_if<base::Error>(answer);
  if (error == nullptr || error->code != base::ErrorCode::kNotLeader) {
    router_.on_heard(from, now, questions_);
  }

  if (auto* status = std::get_if<StatusResponse>(&response)) {
    bool same_cell = router_.on_status(op->node, *status, outbox_.load(), now, fx);
    surveys_.on_status(op->survey, op->node, *status, now);
    finish(*op, fx);
    if (!same_cell) leave_cell(now, fx);
  } else if (auto* failed = std::get_if<CallFailed>(&response)) {
    on_call_failed(*op, *failed, now, fx);
  } else if (error != nullptr) {
    on_error(*op, *error, from, now, fx);
  } else if (answer != nullptr) {
    on_answer(*op, *answer, now, fx);
  } else if (auto* renewed = std::get_if<RenewResponse>(&response)) {
    on_renew_response(*op, *renewed, now, fx);
  } else if (op->kind == OpKind::kCheck) {
    on_checked(*op, response, now, fx);
  } else if (const auto* lease = std::get_if<LeaseInfo>(&response); lease && op->adoption) {
    on_time_left(*op, Duration::from_ms(lease->remaining.count()), now, fx);
  } else {
    std::visit(
        [&](auto& value) {
          if constexpr (std::is_constructible_v<Outcome, std::decay_t<decltype(value)>>) {
            complete(*op, std::move(value), fx);
          }
        },
        response);
    finish(*op, fx);
  }
  settle(now, fx);
}

void Core::on_timer(Instant now, Effects& fx) {
  begin_event();
  while (Op* op = calls_.due(now)) {
    op->deadline <= now ? on_out_of_time(*op, now, fx) : outbox_.resubmit(*op);
  }
  watch_sessions(now, fx);
  for (const auto& hold : holds_.take_overdue(now, fx)) give_back(*hold, 0, now, fx);
  router_.on_timer(outbox_.load(), now, fx, questions_);
  settle(now, fx);
}

Instant Core::next_timer() const {
  if (over_) return kNever;
  const Instant next = std::min({calls_.next_timer(), sessions_.next_watch(), holds_.next_timer(),
                                 router_.next_timer(), surveys_.next_timer(), shutdown_until_});
  if (router_.leader() == 0) return next;
  return std::min({next, sessions_.next_due(), outbox_.next_timer()});
}

void Core::settle(Instant now, Effects& fx) {
  if (over_) return;
  forget_closed(now, fx);
  release_converted(now, fx);
  pump(now, fx);
  renew_due(now, fx);
  const bool has_sessions = sessions_.alive() > 0;
  router_.set_needed_by(has_sessions ? std::min(sessions_.next_watch(), calls_.next_timer())
                                     : kNever);
  if (outbox_.needs_leader() || (has_sessions && !HF_MUTANT(idle_session_seeks_nobody))) {
    router_.seek(now, fx, questions_);
  } else {
    router_.rest();
  }
  for (const uint32_t node : questions_) ask({.node = node}, now, fx);
  questions_.clear();
  forget_closed(now, fx);
  for (const Surveys::Question& question : surveys_.step(now, fx)) ask(question, now, fx);
  if (shutdown_until_ != kNever) continue_shutdown(now, fx);
}

void Core::check_invariants() {
  sessions_.check_invariants();
  outbox_.check_invariants();
  waits_.check_invariants();
  holds_.check_invariants();
  HF_ASSERT(agents_.claims() == waits_.claims() + holds_.claims());
  HF_ASSERT(converted_releases_.empty());
  calls_.for_each([&](const Op& op) {
    HF_ASSERT(op.session == 0 || sessions_.find(op.session) != nullptr);
    HF_ASSERT(op.partner == 0 || calls_.find(op.partner)->partner == op.id());
  });
}

// -- ops ------------------------------------------------------------------------------------------

Op& Core::make_under(SessionId session, OpKind kind, Ref ref, Instant deadline) {
  Op& op = calls_.make(kind, ref, deadline);
  op.session = session;
  if (session != 0) ++sessions_.find(session)->ops;
  return op;
}

void Core::complete(Op& op, Outcome outcome, Effects& fx) {
  if (op.ref == 0) return;
  fx.completions.push_back({op.ref, std::move(outcome)});
  op.ref = 0;
}

void Core::finish(Op& op, Effects& fx) {
  HF_ASSERT(op.ref == 0);
  outbox_.recall(op, fx);
  outbox_.withdraw(op);
  if (op.number() != 0) numbers_.settle(op.command().op, op.heard);
  if (op.session != 0) drop_session(op.session);
  if (op.partner != 0) calls_.find(op.partner)->partner = 0;
  if (op.kind == OpKind::kConvert) end_conversion(op);
  calls_.remove(op);
  waits_.end(op);
}

// -- sending --------------------------------------------------------------------------------------

void Core::pump(Instant now, Effects& fx) {
  outbox_.send_to_anybody(now, fx);
  const ConnectionId leader = router_.leader();
  if (leader == 0) return;
  if (leader != current_) {
    current_ = leader;
    if (!HF_MUTANT(left_with_the_former)) requeue_in_flight(0, now, fx);
  }
  if (!numbers_.client() && !registering_ && outbox_.has_mutations()) {
    registering_ = true;
    Op& op = calls_.make(OpKind::kRegister, 0, kNever);
    op.request.emplace<RegisterRequest>();
    outbox_.submit(op);
  }
  outbox_.send_to_leader(now, fx);
}

void Core::requeue(Op& op, Instant now, Effects& fx) {
  outbox_.recall(op, fx);
  if (op.kind == OpKind::kQuestion) return finish(op, fx);
  if (op.kind == OpKind::kRegister) {
    registering_ = false;  // whoever still needs an id asks for one
    return finish(op, fx);
  }
  if (op.kind == OpKind::kRenew && op.ref == 0) {
    // Gathered anew when there is a leader, with whatever else is due by then.
    unanswered(op, now);
    return finish(op, fx);
  }
  if (op.giving_up != GivingUp::kNo && op.may_queue()) return;  // its cancel settles it
  if (HF_MUTANT(retry_takes_new_number) && op.number() != 0) numbers_.drop(op.command().op);
  outbox_.resubmit(op);
}

void Core::requeue_in_flight(ConnectionId lost, Instant now, Effects& fx) {
  std::vector<CallId> moved;
  calls_.for_each([&](const Op& op) {
    const bool away =
        lost != 0 ? op.connection == lost : op.connection != current_ && !op.is_for_anybody();
    if (op.in_flight != 0 && away) moved.push_back(op.id());
  });
  // In front of what came later, the oldest first: as they were sent.
  std::sort(moved.rbegin(), moved.rend());
  for (const CallId id : moved) requeue(*calls_.find(id), now, fx);
}

// Nothing comes any more from a connection that was given up in this event.
void Core::forget_closed(Instant now, Effects& fx) {
  for (size_t i = 0; i < fx.closes.size(); ++i) requeue_in_flight(fx.closes[i], now, fx);
}

void Core::ask(const Surveys::Question& question, Instant now, Effects& fx) {
  const Router::Node& node = router_.nodes()[question.node];
  if (node.state != Router::Node::State::kUp) return;
  Op& op = calls_.make(OpKind::kQuestion, 0, kNever);
  op.request = question.request;
  op.node = question.node;
  op.survey = question.survey;
  router_.on_asked(question.node, now);
  outbox_.transmit(op, node.connection, kPatience, now, fx);
}

Failure Core::out_of_time(const Op& op, Instant now) const {
  const bool may_happen = op.is_mutation() && (op.attempts > 0 || is_owed(op));
  const std::string unknown = may_happen ? "; the outcome is unknown" : "";
  // What isn't sent although there is a leader waits for something else that it doesn't answer.
  bool reached = router_.leader() != 0 && (op.in_flight == 0 || op.connection == router_.leader());
  if (auto refusal = router_.refusal(); refusal && !may_happen) return std::move(*refusal);
  if (!reached) {
    return {Code::unavailable,
            "no active leader was found in time (" + router_.complaint(now) + ")" + unknown,
            {}};
  }
  const std::string& leader = router_.leader_address();
  return {op.is_mutation() ? Code::unavailable : Code::timeout,
          "the leader (" + leader + ") did not answer in time" + unknown,
          {{"leader", leader}}};
}

}  // namespace holdfast::client
