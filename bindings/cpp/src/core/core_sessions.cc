// Core: time: renewals, jeopardy and loss, callers' timeouts, closing, and the end.
#include <algorithm>
#include <utility>

#include "bindings/cpp/src/core/core.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;
using base::kNever;

namespace {

// A renewal's share of the ttl that may pass in silence before the leader is doubted.
constexpr int64_t kPatienceParts = 8;

constexpr Duration kMinPatience = Duration::from_ms(50);

}  // namespace

// -- renewing -------------------------------------------------------------------------------------

// What a session may count on from a renewal on. One that ends with its connection may be cut to
// the grace at any time after it was renewed.
Duration Core::counted_ttl(uint64_t ttl_ms, bool drop_on_disconnect) {
  const Duration ttl = Duration::from_ms(static_cast<int64_t>(ttl_ms));
  if (!drop_on_disconnect || HF_MUTANT(drop_counts_on_all_of_it)) return ttl;
  return std::min(ttl, Duration::from_ms(base::kDisconnectGraceMs));
}

// The first renewal of one that ends with its connection also says on which it is.
Session& Core::add_session(const Op& op, const locks::LeaseOpened& lease, Instant sent,
                           Instant now) {
  const Duration ttl = counted_ttl(lease.ttl_ms, lease.drop_on_disconnect);
  Session& session = sessions_.add(lease.lease, lease.secret, ttl, sent, op.renew_by_hand);
  session.drop_on_disconnect = lease.drop_on_disconnect;
  if (lease.drop_on_disconnect) sessions_.on_unanswered(session, now);
  return session;
}

// A7: the lease was opened before the cell knew names. Its secret proves that it is this client's.
void Core::claim(Session& session, Instant now) {
  if (now < session.claim_again_at) return;
  session.claim_again_at = now + options_.request_timeout;
  Op& op = make_under(session.id, OpKind::kCommand, 0, session.claim_again_at);
  op.make_command().body = locks::ClaimLease{session.lease, session.secret};
  outbox_.submit(op);
}

// The request of a kRenew, still without leases; a reused one with its memory.
RenewRequest& Core::renewal_of(Op& op, base::ClientId client) {
  auto* request = std::get_if<RenewRequest>(&op.request);
  if (request == nullptr) request = &op.request.emplace<RenewRequest>();
  request->leases.clear();
  request->client = client;
  return *request;
}

void Core::send_renewal(const Session& session, Ref ref, Instant deadline) {
  Op& op = make_under(session.id, OpKind::kRenew, ref, deadline);
  renewal_of(op, numbers_.client()).leases.push_back(session.lease);
  op.sessions.push_back(session.id);
  outbox_.submit(op);
}

void Core::renew_due(Instant now, Effects& fx) {
  ConnectionId leader = router_.leader();
  while (leader != 0 && sessions_.next_due() <= now) {
    Op& op = calls_.make(OpKind::kRenew, 0, kNever);
    Duration ttl = sessions_.take_due(now, op.sessions, renewal_of(op, numbers_.client()).leases);
    outbox_.transmit(op, leader, std::clamp(ttl / kPatienceParts, kMinPatience, kPatience), now,
                     fx);
  }
}

void Core::unanswered(Op& renewal, Instant again) {
  for (SessionId id : renewal.sessions) {
    if (Session* session = sessions_.find(id)) sessions_.on_unanswered(*session, again);
  }
}

// -- another TTL ----------------------------------------------------------------------------------

// G4: the cell may apply the call at any time from now on, or never. So the session counts on the
// shorter of the two TTLs until it has the answer.
void Core::set_ttl(Ref ref, SessionId id, uint64_t ttl_ms, Instant now, Effects& fx) {
  begin_event();
  if (Session* session = living(id, ref, fx)) {
    Op& op = make_under(session->id, OpKind::kSetTtl, ref, now + options_.request_timeout);
    op.ttl = session->ttl;
    session->ttl_call = op.order;
    const Duration ttl = counted_ttl(ttl_ms, session->drop_on_disconnect);
    if (!HF_MUTANT(shorter_ttl_counts_later) && sessions_.shorten(*session, ttl, now)) {
      fx.session_events.push_back({id, DeadlineMoved{session->deadline}});
    }
    op.make_command().body = locks::SetLeaseTtl{session->lease, ttl_ms};
    outbox_.submit(op);
  }
  settle(now, fx);
}

void Core::on_ttl_set(Op& op, Instant now, Effects& fx) {
  Session& session = *sessions_.find(op.session);
  if (!session.alive) return conclude(op, Done{}, fx);  // its caller has heard of that
  if (session.ttl_call == op.order) {
    const uint64_t ttl_ms = op.body<locks::SetLeaseTtl>().ttl_ms;
    session.next_ttl = {counted_ttl(ttl_ms, session.drop_on_disconnect), now};
  }
  send_renewal(session, std::exchange(op.ref, 0), op.deadline);
  finish(op, fx);
}

// The cell doesn't know the command. Only a first attempt surely had no effect.
void Core::on_ttl_refused(const Op& op, Instant now) {
  Session& session = *sessions_.find(op.session);
  if (op.attempts == 1 && session.ttl_call == op.order) session.next_ttl = {op.ttl, now};
}

// -- jeopardy and loss ----------------------------------------------------------------------------

void Core::watch_sessions(Instant now, Effects& fx) {
  while (Session* session = sessions_.take_watched(now)) {
    if (session->deadline > now) {
      fx.session_events.push_back({session->id, Jeopardy{session->deadline - now}});
    } else {
      lose(*session, {Code::lease_lost, "the lease was not renewed in time", {}}, now, fx);
    }
  }
}

// The cell may keep the lease up to a ttl longer, and is not told: a lease that is closed was given
// back, and its locks pass on at once. One that is lost has to expire, so that the lock-delay
// shields what its holder wrote last, and whoever else counts on the lease loses nothing.
void Core::lose(Session& session, Failure why, Instant now, Effects& fx) {
  if (!end_session(session, {session.id, Lost{why}}, fx)) return;
  end_ops(session, why, now, fx);
  drop_session(session.id);
}

// False: it had ended before. Else the session stays until the caller's drop_session().
bool Core::end_session(Session& session, SessionEvent event, Effects& fx) {
  if (!sessions_.end(session)) return false;
  ++session.ops;
  holds_.end_session(session.id, std::holds_alternative<Closed>(event.what), fx);
  fx.session_events.push_back(std::move(event));
  return true;
}

// What was under way in a session that has ended can't come to anything. What was sent is followed
// up until it is answered, or the lease is surely over, so that its numbers are settled.
void Core::end_ops(Session& session, const Failure& why, Instant now, Effects& fx) {
  Instant abandon = now + session.ttl + kCancelGrace;
  if (session.ops <= 1) return;  // the caller's own
  calls_.for_each([&](Op& op) {
    if (op.session != session.id) return;
    if (op.kind == OpKind::kRelease && op.giving_up == GivingUp::kNo) {
      complete(op, Failure{Code::lock_lost, "the lock was lost: " + why.message, {}}, fx);
    } else if (op.kind != OpKind::kClose) {
      complete(op, why, fx);
    }
    if (op.ref != 0) return;
    if (op.attempts == 0 && op.kind != OpKind::kClose) return conclude(op, Done{}, fx);
    op.deadline = std::min(op.deadline, abandon);
    calls_.arm(op);
  });
}

void Core::drop_session(SessionId id) {
  Session* session = sessions_.find(id);
  HF_ASSERT(session != nullptr && session->ops > 0);
  if (--session->ops == 0 && !session->alive) sessions_.remove(*session);
}

// -- closing --------------------------------------------------------------------------------------

void Core::close_lease(Ref ref, SessionId session, base::LeaseId lease, Duration ttl,
                       Instant deadline, std::string note) {
  Op& op = make_under(session, OpKind::kClose, ref, deadline);
  op.keep = session != 0;
  op.ttl = ttl;
  op.make_command().body = locks::CloseLease{lease, std::move(note)};
  outbox_.submit(op);
}

void Core::close(Ref ref, const LeaseName& lease, Instant now, Effects& fx, std::string note) {
  begin_event();
  Instant deadline = now + options_.request_timeout;
  if (lease.session == 0) {
    close_lease(ref, 0, lease.lease, {}, deadline, std::move(note));
  } else if (Session* session = sessions_.find(lease.session);
             session != nullptr && end_session(*session, {session->id, Closed{}}, fx)) {
    // Releases under way are left alone: they end well.
    const auto end_op = [&](Op& op) {
      if (op.session != session->id || op.kind == OpKind::kRelease) return;
      complete(op, Failure{Code::lease_lost, "the session was closed", {}}, fx);
      if (op.attempts == 0) return conclude(op, Done{}, fx);
      op.deadline = now + session->ttl + kCancelGrace;
      calls_.arm(op);
    };
    if (session->ops > 1) calls_.for_each(end_op);
    if (ref == 0) deadline = now + session->ttl + kCancelGrace;
    close_lease(ref, session->id, session->lease, session->ttl, deadline);
    drop_session(session->id);
  } else if (ref != 0) {
    fx.completions.push_back({ref, Done{}});  // twice is fine
  }
  settle(now, fx);
}

void Core::detach(SessionId id, Instant now, Effects& fx) {
  begin_event();
  Session* session = sessions_.find(id);
  if (session != nullptr && end_session(*session, {id, Closed{}}, fx)) {
    end_ops(*session, {Code::lease_lost, "the session was detached from its lease", {}}, now, fx);
    drop_session(id);
  }
  settle(now, fx);
}

// -- time running out -----------------------------------------------------------------------------

// To be seen through whether anybody waits for it or not, and even if it couldn't be sent yet:
// whoever gave the lock back doesn't do so again. What is under a bare lease is its caller's to
// repeat, but for a grant that nobody knows of.
bool Core::is_owed(const Op& op) const {
  if (HF_MUTANT(unsent_release_dropped)) return false;
  if (op.kind == OpKind::kRelease) return op.session != 0 || op.giving_up != GivingUp::kNo;
  return op.kind == OpKind::kClose && op.session != 0;
}

bool Core::owes() {
  return calls_.any_of([this](const Op& op) { return is_owed(op); });
}

void Core::on_out_of_time(Op& op, Instant now, Effects& fx) {
  if (op.kind == OpKind::kAdopted) return on_usable(op, now, fx);
  // Other waits of this client were in its way, not the cell's silence.
  const bool lacks_room = op.queued && op.attempts == 0 && op.may_queue() && op.wait &&
                          !op.deadline_until_sent && outbox_.holds_back_waits();
  if (lacks_room || waits_.is_in_line(op)) return conclude(op, NotAcquired{}, fx);
  if (op.ref == 0 || (op.attempts == 0 && !is_owed(op))) {
    if (op.may_queue() && op.partner != 0) finish(*calls_.find(op.partner), fx);
    return conclude(op, out_of_time(op, now), fx);
  }
  switch (op.kind) {
    case OpKind::kAcquire:
    case OpKind::kConvert:
      if (HF_MUTANT(wait_left_behind)) return conclude(op, NotAcquired{}, fx);
      if (op.giving_up == GivingUp::kNo) return give_up(op, GivingUp::kTimeout, now);
      if (HF_MUTANT(unknown_told_as_no)) complete(op, NotAcquired{}, fx);
      // Not settled in time. Its cancelling goes on until it is, or until its lease is over.
      op.deadline = kNever;
      break;
    case OpKind::kRelease:
      if (!is_owed(op)) return conclude(op, out_of_time(op, now), fx);
      op.deadline = kNever;  // somebody renews the lease: the hold must not stay
      break;
    case OpKind::kOpen:
      op.deadline = now + op.ttl + kCancelGrace;  // if it was opened, it will be closed
      break;
    case OpKind::kClose:
      if (!is_owed(op)) return conclude(op, out_of_time(op, now), fx);
      op.deadline = now + op.ttl + kCancelGrace;
      break;
    default: return conclude(op, out_of_time(op, now), fx);
  }
  complete(op, out_of_time(op, now), fx);
  calls_.arm(op);
}

// -- the end --------------------------------------------------------------------------------------

void Core::shut_down(Instant now, Effects& fx) {
  if (shutdown_until_ != kNever || over_) return;
  Failure closed{
      Code::cancelled, "the connection to the cell was closed", {{"connection", "closed"}}};
  Failure session_closed{Code::lease_lost, closed.message, {}};
  begin_event();
  std::vector<SessionId> adopting;
  calls_.for_each([&](Op& op) {
    if (op.ref == 0) return;
    if (op.kind == OpKind::kAdopted) adopting.push_back(op.session);
    bool waits = op.session != 0 && op.may_queue();
    complete(op, waits ? session_closed : closed, fx);
    if (op.attempts == 0 || !op.is_mutation()) {
      conclude(op, Done{}, fx);
    } else if (op.kind == OpKind::kAcquire && op.giving_up == GivingUp::kNo && op.session == 0) {
      op.deadline = kNever;
      give_up(op, GivingUp::kCancelled, now);
    }
  });
  surveys_.fail_all(closed, fx);
  std::vector<SessionId> open;
  sessions_.for_each_alive([&](const Session& session) { open.push_back(session.id); });
  for (SessionId id : open) {
    // Whoever had a lease that is being adopted may still believe in it: it ends by itself.
    const bool is_early = std::ranges::find(adopting, id) != adopting.end();
    is_early && !HF_MUTANT(adopted_closed_early) ? detach(id, now, fx)
                                                 : close(0, {id, {}}, now, fx);
  }
  shutdown_until_ = now + kShutdownWait;
  settle(now, fx);
}

void Core::continue_shutdown(Instant now, Effects& fx) {
  bool idle = calls_.is_idle();
  if (idle && !forgotten_ && numbers_.client() && router_.leader() != 0 && now < shutdown_until_) {
    forgotten_ = true;
    shutdown_until_ = std::min(shutdown_until_, now + kForgetWait);
    Op& op = calls_.make(OpKind::kForget, 0, kNever);
    op.make_command().body = locks::ForgetClient{};
    outbox_.submit(op);
    pump(now, fx);
    return;
  }
  if (!idle && now < shutdown_until_) return;
  over_ = true;
  router_.close_all(fx);
  fx.shut_down = true;
}

}  // namespace holdfast::client
