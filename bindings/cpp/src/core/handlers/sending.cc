#include "bindings/cpp/src/core/handlers/sending.h"

#include <algorithm>

#include "bindings/cpp/src/core/handlers/leasing.h"
#include "bindings/cpp/src/core/handlers/renewing.h"
#include "bindings/cpp/src/core/handlers/reporting.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client::sending {

namespace {

bool any_node_answers(const Request& request) {
  if (const auto* get = std::get_if<GetRequest>(&request)) return get->stale || get->anywhere;
  if (const auto* keys = std::get_if<KeysRequest>(&request)) return keys->stale || keys->anywhere;
  if (const auto* events = std::get_if<EventsRequest>(&request)) {
    return events->stale && events->wait_ms == 0;  // a poll could wait at an isolated node
  }
  return std::holds_alternative<SqlRequest>(request) ||
         std::holds_alternative<WhoamiRequest>(request);
}

// Requeues the matching ops ahead of newer queued ones, in the order in which they were created.
template <class Test>
void requeue_in_flight(CoreState& s, Effects& fx, Test is_stranded) {
  std::vector<CallId> stranded;
  s.calls.for_each([&](const Op& op) {
    if (op.in_flight != 0 && is_stranded(op)) stranded.push_back(op.id);
  });
  std::sort(stranded.rbegin(), stranded.rend());
  for (const CallId id : stranded) requeue(s, *s.calls.find(id), fx);
}

void ask_at(CoreState& s, ConnectionId connection, Question question, StatusRequest request,
            Effects& fx) {
  Op& op = s.make(OpKind::kQuestion, 0, 0, base::kNever);
  op.request = request;
  op.context = question;
  s.outbox.transmit(op, connection, kPatience, s.now, fx);
}

void ask(CoreState& s, Question question, StatusRequest request, Effects& fx) {
  const Endpoint& endpoint = s.router.endpoints()[question.node];
  if (!endpoint.is_up()) return;
  request.wants_ticket = !s.numbers.client();
  s.router.on_asked({question.node, request}, s.now);
  ask_at(s, endpoint.connection(), question, request, fx);
}

void fail_if_refused(CoreState& s, Effects& fx) {
  const std::optional<Failure> refusal = s.router.refusal();
  if (!refusal) return;
  // A session's calls keep waiting, because the certificate may be fixed before the lease expires.
  s.calls.for_each([&](Op& op) {
    if (op.ref == 0 || !op.queued || op.session != 0) return;
    if (op.attempts == 0 && !is_owed(op)) s.conclude(op, *refusal, fx);
  });
}

// The endpoints now lead to a different cell, either restored or newly bootstrapped. Our request
// numbers, client ID and lease IDs are invalid there, or belong to another client. So is the cursor
// of a watch's long poll. Other reads are simply retried.
void leave_cell(CoreState& s, Effects& fx) {
  s.sessions.for_each_alive([&](const Session& session) {
    leasing::lose(
        s, session.id,
        {Code::lease_lost,
         s.with_outage("the endpoints now lead to another cell, which doesn't have this lease")},
        fx);
  });
  s.numbers.set_client({});
  const Failure gone{
      Code::unavailable,
      s.with_outage("the endpoints now lead to another cell; the outcome is unknown")};
  s.calls.for_each([&](Op& op) {
    const bool is_unsent_open = op.kind == OpKind::kOpen && op.number() == 0;
    const bool is_plain_read = op.kind == OpKind::kRead && !op.wait;
    if (!is_unsent_open && !is_plain_read && !op.is_for_anybody()) s.conclude(op, gone, fx);
  });
}

}  // namespace

CallId read(CoreState& s, Ref ref, RepeatableRequest repeatable) {
  Request& request = repeatable.request;
  const auto* events = std::get_if<EventsRequest>(&request);
  const bool waits = events != nullptr && events->wait_ms != 0;
  const OpKind kind = any_node_answers(request) ? OpKind::kReadAnywhere : OpKind::kRead;
  Op& op = s.make(kind, ref, 0, waits ? base::kNever : s.timeout());
  op.wait = waits;
  op.request = std::move(request);
  s.outbox.submit(op);
  return op.id;
}

void choose_cell(CoreState& s, Effects& fx) {
  if (s.router.choose_cell(s.sessions.alive() > 0, s.options.request_timeout, s.outbox.load(),
                           s.now)) {
    leave_cell(s, fx);
  }
}

void send_queued(CoreState& s, Effects& fx) {
  const ConnectionId leader = s.router.leader();
  if (leader != 0 && s.outbox.turn_to(leader) && !HF_MUTANT(left_with_the_former)) {
    reporting::on_leader(s, fx);
    // G11: the new connection may lead to the same leader at another address. If so, don't abandon
    // the renewals in flight on the old connection, whose responses may be about to arrive.
    const bool is_same_node = !s.outbox.turn_to_node(s.router.presumed_connection()->seen.node_id);
    requeue_in_flight(s, fx, [&](const Op& op) {
      const bool stays = is_same_node && op.kind == OpKind::kRenew;
      return op.connection != leader && !op.is_for_anybody() && !stays;
    });
    if (is_same_node) repeat_renewals(s, fx);
  }
  // G11: send renewals first, so that they don't queue behind large requests that are being resent.
  renewing::renew_due(s, fx);
  s.outbox.send_renewals(s.now, fx);
  s.outbox.send_to_anybody(s.now, fx);
  if (leader == 0) return;
  if (!s.numbers.client() && s.outbox.has_mutations() && s.calls.count(OpKind::kRegister) == 0) {
    const Ticket ticket = s.router.take_ticket();
    s.numbers.set_client(ticket.client, ticket.kept_until_ms);
    if (!ticket.client) s.submit(OpKind::kRegister, 0, 0, base::kNever, RegisterRequest{});
  }
  s.outbox.send_to_leader(s.now, fx);
}

void ask_nodes(CoreState& s, Effects& fx) {
  const bool has_sessions = s.sessions.alive() > 0;
  s.lifeline.open_if_needed(has_sessions || s.calls.count(OpKind::kRenew) > 0,
                            s.outbox.has_reads_in_flight(), s.now, fx);
  const base::Instant leases_end = s.sessions.next_stop();
  const base::Instant by = std::min({s.sessions.next_watch(), leases_end, s.calls.next_timer()});
  s.router.set_needs({has_sessions ? by : base::kNever, leases_end, s.lifeline.is_ready(),
                      s.outbox.bytes_in_flight(), by, s.calls.next_timer()});
  if (s.router.leader() != 0 && !s.outbox.needs_leader()) s.router.on_idle();
  if (s.outbox.needs_leader() || (has_sessions && !HF_MUTANT(idle_session_seeks_nobody))) {
    s.router.seek(s.now, fx);
  } else {
    s.router.rest();
  }
  for (const auto& [node, request] : s.router.take_questions()) ask(s, {node}, request, fx);
  if (s.router.sees_two_cells()) fail_if_refused(s, fx);
  leave_closed_connections(s, fx);
  for (const auto& [survey, node, request] : s.surveys.step(s.now, fx)) {
    ask(s, {node, survey}, request, fx);
  }
}

void on_connected(CoreState& s, ConnectionId connection, Route route, Effects& fx) {
  if (s.router.is_probe(connection)) {
    return ask_at(s, connection, {s.router.on_probe_connected(s.now)}, {}, fx);
  }
  if (!s.lifeline.is(connection)) return s.router.on_connected(connection, s.now, route);
  s.lifeline.on_connected(s.now);
  ask_at(s, connection, {kNoNode}, {}, fx);
}

void on_heard(CoreState& s, ConnectionId connection, Effects& fx) {
  s.router.on_heard(connection, s.now, fx);
  s.lifeline.on_heard(connection, s.now, fx);
}

void close_kept(CoreState& s, ConnectionId connection, Effects& fx) {
  s.router.close_kept(connection, fx);
  s.lifeline.close_kept(connection, fx);
}

void repeat_renewals(CoreState& s, Effects& fx) {
  s.calls.for_each([&](Op& op) {
    if (op.kind != OpKind::kRenew || op.in_flight == 0) return;
    // Leave a background renewal in flight, because its response may be about to arrive.
    op.ref == 0 ? renewing::on_unanswered(s, op, s.now) : requeue(s, op, fx);
  });
}

void requeue(CoreState& s, Op& op, Effects& fx) {
  s.outbox.recall(op, fx);
  // Status requests, registrations and background renewals are recreated if they are still needed.
  if (op.kind == OpKind::kQuestion || op.kind == OpKind::kRegister) return s.finish(op, fx);
  if (op.kind == OpKind::kRenew && op.ref == 0) {
    renewing::on_unanswered(s, op, s.now);
    return s.finish(op, fx);
  }
  if (op.may_queue() && op.is_given_up()) return;  // its cancel decides the outcome
  if (op.find<Ahead>() != nullptr) return;
  if (HF_MUTANT(retry_takes_new_number) && op.number() != 0) s.numbers.drop(op.command().op);
  s.outbox.resubmit(op);
}

void leave_connection(CoreState& s, ConnectionId connection, Effects& fx) {
  requeue_in_flight(s, fx, [connection](const Op& op) { return op.connection == connection; });
}

void leave_closed_connections(CoreState& s, Effects& fx) {
  for (const ConnectionId connection : fx.closes) leave_connection(s, connection, fx);
  // Move the reads that any node can serve off connections that have become overdue.
  for (const ConnectionId kept : s.router.take_newly_kept()) {
    requeue_in_flight(s, fx, [kept](const Op& op) {
      return op.connection == kept && op.kind == OpKind::kReadAnywhere;
    });
  }
}

void on_turned_away(CoreState& s, ConnectionId connection, const Failure& why, Effects& fx) {
  close_kept(s, connection, fx);
  s.router.on_turned_away(connection, why, s.now);
  if (s.lifeline.is(connection)) s.lifeline.on_disconnected(s.now);
  leave_connection(s, connection, fx);
  if (s.router.presumed_leader() == 0) fail_if_refused(s, fx);  // else that leader may yet respond
}

}  // namespace holdfast::client::sending
