#include "bindings/cpp/src/core/handlers/leasing.h"

#include <algorithm>

#include "bindings/cpp/src/core/handlers/reporting.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client::leasing {

namespace {

// Ends a live session and its holds, and calls `end_op` for each of its ops. This retains the
// session, so the caller must call let_go() afterwards.
template <class EndOp>
void end_session(CoreState& s, Session& session, SessionEvent event, Effects& fx, EndOp end_op) {
  if (Op* first = s.calls.find(session.first)) s.finish(*first, fx);
  const bool has_ops = session.users > 0;
  s.sessions.retain(session.id);
  s.sessions.end(session);
  const Lost* lost = std::get_if<Lost>(&event.what);
  s.holds.end_session(session.id, lost != nullptr ? &lost->why : nullptr, fx);
  fx.session_events.push_back(std::move(event));
  if (!has_ops) return;
  s.calls.for_each([&](Op& op) {
    if (op.session == session.id) end_op(op);
  });
}

// Ends a session without telling the cell, so the lease may stay alive. Each op that was sent is
// kept until it gets a response or the lease has certainly expired, to settle its request number.
void abandon(CoreState& s, Session& session, SessionEvent event, const Failure& why, Effects& fx) {
  end_session(s, session, std::move(event), fx, [&](Op& op) {
    const bool is_release = op.kind == OpKind::kRelease && !op.is_given_up();
    complete(op, is_release ? lock_lost(op.body<locks::Release>().lock, why.message) : why, fx);
    if (op.attempts == 0) return s.finish(op, fx);
    s.calls.set_deadline(op, std::min(op.deadline, surely_over(s, session.ttl)));
  });
  s.sessions.let_go(session.id);
}

base::Duration ttl_counted_by(const Opening& opening) {
  return counted_ttl(opening.lease.ttl_ms, opening.keep && opening.lease.drop_on_disconnect);
}

// Moves the pipelined acquire to the session. It is cancelled unless acquire() claims it at once.
void pass_on_first(CoreState& s, Opening& opening, Session& session) {
  Op* first = s.calls.find(opening.first);
  if (first == nullptr || first->attempts == 0) return;  // it is finished along with the open
  session.first = std::exchange(opening.first, 0);
  first->session = session.id;
  s.sessions.retain(session.id);
  first->body<locks::Acquire>().lease = session.lease;
  first->body<locks::Acquire>().opened_by = 0;
  s.calls.set_deadline(*first, s.now);
}

void hand_out(CoreState& s, Op& op, base::Instant since, Effects& fx) {
  Opening& opening = *op.find<Opening>();
  const locks::LeaseOpened& lease = opening.lease;
  const base::Instant deadline = local_deadline(since, ttl_counted_by(opening));
  if (op.ref == 0 || deadline <= s.now) {
    give_up_opened(s, op, fx);
  } else if (opening.keep) {
    Session& session = s.sessions.add(lease, since, opening.renew_by_hand, s.now);
    session.ride_out = opening.ride_out;
    session.losses = opening.losses;
    pass_on_first(s, opening, session);
    s.conclude(op, session.opened(lease), fx);
  } else {
    s.conclude(op, Opened{0, lease.lease, lease.secret, lease.ttl_ms, deadline}, fx);
  }
}

}  // namespace

Op& open(CoreState& s, Ref ref, OpenCall call) {
  Op& op = s.submit(OpKind::kOpen, ref, 0, s.timeout(),
                    locks::OpenLease{call.ttl_ms,
                                     call.lock_delay_ms,
                                     {},
                                     std::move(call.owner),
                                     call.drop_on_disconnect,
                                     call.caller,
                                     call.min_hold_ms});
  const bool ends = call.wait && call.wait->ns < base::kNever.ns - s.now.ns;
  op.context = Opening{call.keep, call.renew_by_hand, call.ride_out,
                       ends ? s.now + *call.wait : base::kNever};
  return op;
}

// G11: extend a slow open's deadline, because a new open would be just as slow. The first extension
// requires a leader, so that a leaderless cell fails an open as quickly as any other call. Later
// extensions tolerate one timeout without a leader, so that the open survives a failover.
bool prolong_open(CoreState& s, Op& op) {
  Opening& opening = *op.find<Opening>();
  const bool has_leader = s.router.leader() != 0;
  const bool had_leader = std::exchange(opening.had_leader, has_leader);
  if (opening.wait_ends <= s.now || HF_MUTANT(slow_open_abandoned)) return false;
  if (!has_leader && !had_leader) return false;
  s.calls.set_deadline(op, std::min(s.timeout(), opening.wait_ends));
  return true;
}

// If the open's response arrives later, the core closes the lease. But the program may exit first,
// and a pipelined acquire would then keep its lock for a TTL. So such an open is cancelled at once.
void give_up_open(CoreState& s, Op& op, Failure why, Effects& fx) {
  complete(op, std::move(why), fx);
  if (op.kind == OpKind::kRenew) return give_up_opened(s, op, fx);
  if (op.attempts == 0) return s.finish(op, fx);
  const base::Instant until = surely_over(s, ttl_of(op.body<locks::OpenLease>().ttl_ms));
  s.calls.set_deadline(op, until);
  const Op* first = s.first_of(op);
  if (first == nullptr || first->attempts == 0 || HF_MUTANT(open_not_cancelled)) return;
  s.submit(OpKind::kCancelWait, 0, 0, until, locks::CancelWait{op.number()}).context = Cancelling{};
}

void on_opened(CoreState& s, Op& op, const locks::LeaseOpened& lease, Effects& fx) {
  Opening& opening = *op.find<Opening>();
  opening.lease = lease;
  const base::Instant since = HF_MUTANT(open_counts_from_retry) ? op.last_sent : op.first_sent;
  const bool is_late = s.now - since > ttl_counted_by(opening) / 2;
  if (op.ref == 0 || !is_late || HF_MUTANT(late_open_is_not_renewed))
    return hand_out(s, op, since, fx);
  // G4: the slow commit has used up over half of the TTL. Renew first, which needs no disk (L1).
  Op& renewal = s.submit(OpKind::kRenew, std::exchange(op.ref, 0), 0, op.deadline,
                         RenewRequest{{lease.lease}, s.numbers.client()});
  if (Op* first = s.first_of(op)) first->context = Ahead{renewal.id};
  renewal.context = std::exchange(opening, {});
  s.finish(op, fx);
}

void on_first_renewal(CoreState& s, Op& op, const RenewResponse& response, base::Instant sent,
                      Effects& fx) {
  if (!response.losses.empty()) op.find<Opening>()->losses = response.losses.front();
  if (response.has_one_alive()) return hand_out(s, op, sent, fx);
  if (response.refusal) complete(op, to_failure(*response.refusal), fx);
  give_up_opened(s, op, fx);
}

// Closes a lease that nobody can use, so that other clients don't have to wait for it to expire.
void give_up_opened(CoreState& s, Op& op, Effects& fx) {
  const locks::LeaseOpened& lease = op.find<Opening>()->lease;
  const base::Instant until = surely_over(s, ttl_of(lease.ttl_ms));
  s.submit(OpKind::kClose, 0, 0, until, locks::CloseLease{lease.lease, {}});
  s.conclude(
      op,
      Failure{
          Code::unavailable,
          s.with_outage(
              "can't open a session: the cell responded too late for the new lease to be used")},
      fx);
}

void close(CoreState& s, Ref ref, const LeaseName& name, std::string note, Effects& fx) {
  if (name.session == 0) {
    s.submit(OpKind::kClose, ref, 0, s.timeout(), locks::CloseLease{name.lease, std::move(note)});
    return;
  }
  Session* session = s.sessions.find_alive(name.session);
  if (session == nullptr) return fx.complete(ref, Done{});  // closing twice is fine
  const base::Instant over = surely_over(s, session->ttl);
  end_session(s, *session, {session->id, Closed{}}, fx, [&](Op& op) {
    if (op.kind == OpKind::kRelease) return;  // let it finish: the lock is released either way
    complete(op, Failure{Code::lease_lost, "the session was closed"}, fx);
    op.attempts == 0 ? s.finish(op, fx) : s.calls.set_deadline(op, over);
  });
  s.submit(OpKind::kClose, ref, session->id, ref != 0 ? s.timeout() : over,
           locks::CloseLease{session->lease, session->end_note});
  s.sessions.let_go(session->id);
}

void detach(CoreState& s, SessionId id, Effects& fx) {
  const Failure why{Code::lease_lost, "the session was detached from its lease"};
  if (Session* session = s.sessions.find_alive(id)) abandon(s, *session, {id, Closed{}}, why, fx);
}

// The core doesn't close a lost lease, because its locks would be granted to others at once. If the
// lease expires instead, the lock-delay protects the holder's last writes, and other processes that
// rely on the lease don't lose it early.
void lose(CoreState& s, SessionId id, Failure why, Effects& fx) {
  Session* session = s.sessions.find_alive(id);
  if (session == nullptr) return;
  // If the session's deadline has passed, add to the message why its renewals failed.
  if (session->deadline <= s.now) {
    why.message = with_cause(std::move(why.message), s.causes.of_late_renewal(*session, s.now));
  }
  reporting::on_lost(s, *session, why, fx);
  s.causes.on_lost(id, why.message);
  abandon(s, *session, {id, Lost{why}}, why, fx);
}

void watch_sessions(CoreState& s, Effects& fx) {
  while (const Session* session = s.sessions.take_watched(s.now)) {
    if (session->deadline > s.now) {
      reporting::on_jeopardy(s, *session, fx);
      fx.session_events.push_back({session->id, Jeopardy{session->deadline - s.now}});
    } else if (session->lost_at() > s.now) {
      reporting::on_suspended(s, *session, fx);
      fx.session_events.push_back({session->id, Suspended{}});
    } else {
      lose(s, session->id, {Code::lease_lost, "the lease was not renewed in time"}, fx);
    }
  }
}

}  // namespace holdfast::client::leasing
