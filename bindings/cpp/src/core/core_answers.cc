// Core: what responses mean: answers, refusals that pass, refusals that stay, unknown outcomes.
#include <algorithm>
#include <utility>

#include "bindings/cpp/src/core/core.h"
#include "bindings/cpp/src/core/lease_time.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::ErrorCode;
using base::Instant;
using base::kNever;

namespace {

// A refusal that may have come before the log: nobody took note of what the command carried.
bool may_come_before_the_log(ErrorCode code) {
  switch (code) {
    case ErrorCode::kInternal:
    case ErrorCode::kInvalidArgument:
    case ErrorCode::kResourceExhausted:
    case ErrorCode::kPermissionDenied:
    case ErrorCode::kUnauthenticated:
    case ErrorCode::kUnsupported: return true;
    default: return false;
  }
}

// Of a limit that the cell's state has reached, not of what it has under way at the moment: then
// the refusal came through the log and is recorded, and no copy of the command gets another answer.
bool came_through_log(const base::Error& refusal) {
  constexpr std::string_view kOfTheState[] = {
      "leases", "policies", "keys", "keyBytes", "rules", "sequenceNumbers", "txnAnswerBytes"};
  if (refusal.detail.empty()) return false;
  const std::string_view limit = refusal.detail.front().second;
  return limit.starts_with("quota") ||
         std::ranges::find(kOfTheState, limit) != std::end(kOfTheState);
}

// A token for each lock that was asked for.
bool fits(Op& op, const locks::Granted& granted) {
  const auto* acquire = std::get_if<locks::Acquire>(&op.command().body);
  return granted.tokens.size() == (acquire == nullptr ? 1 : acquire->locks.size());
}

}  // namespace

// -- answers --------------------------------------------------------------------------------------

void Core::on_answer(Op& op, const locks::Answer& answer, Instant now, Effects& fx) {
  op.heard = true;
  if (op.kind == OpKind::kCancelWait) return on_cancel_answer(op, answer, now, fx);
  if (const auto* registered = std::get_if<locks::ClientRegistered>(&answer)) {
    if (op.kind == OpKind::kRegister) {
      numbers_.set_client(registered->client);
      registering_ = false;
      return finish(op, fx);
    }
  } else if (const auto* opened = std::get_if<locks::LeaseOpened>(&answer)) {
    if (op.kind == OpKind::kOpen) return on_opened(op, *opened, now, fx);
    if (op.kind == OpKind::kAdopt) return on_adopted(op, *opened, fx);
  } else if (const auto* granted = std::get_if<locks::Granted>(&answer)) {
    if (op.may_queue() && fits(op, *granted)) return on_granted(op, *granted, now, fx);
  } else if (const auto* done = std::get_if<locks::TxnDone>(&answer)) {
    if (op.kind == OpKind::kTxn) return on_txn_done(op, *done, fx);
  } else if (std::holds_alternative<locks::Done>(answer)) {
    if (op.giving_up != GivingUp::kNo) return on_given_back(op, fx);
    if (op.kind == OpKind::kSetTtl) return on_ttl_set(op, now, fx);
    return conclude(op, Done{}, fx);
  }
  conclude(op, Failure{Code::internal, "the cell's answer doesn't fit the question", {}}, fx);
}

void Core::on_opened(Op& op, const locks::LeaseOpened& opened, Instant now, Effects& fx) {
  Duration ttl = Duration::from_ms(static_cast<int64_t>(opened.ttl_ms));
  const Instant since = HF_MUTANT(open_counts_from_retry) ? op.last_sent : op.first_sent;
  Instant deadline =
      local_deadline(since, op.keep ? counted_ttl(opened.ttl_ms, opened.drop_on_disconnect) : ttl);
  if (op.ref == 0 || deadline <= now) {
    // Nobody waits for it any more, or it is of no use any more: others needn't wait for its end.
    close_lease(0, 0, opened.lease, ttl, now + ttl + kCancelGrace);
    return conclude(op, Failure{Code::unavailable, "the lease was opened too late", {}}, fx);
  }
  Opened outcome{0, opened.lease, opened.secret, opened.ttl_ms, deadline};
  if (op.keep) {
    const Session& session = add_session(op, opened, since, now);
    outcome.session = session.id;
    outcome.deadline = session.deadline;
    outcome.certainty = session.certainty;
  }
  conclude(op, std::move(outcome), fx);
}

void Core::on_granted(Op& op, const locks::Granted& granted, Instant now, Effects& fx) {
  // A conversion that came through is told even if its time was up: the hold has another token now.
  if (op.kind == OpKind::kConvert) {
    holds_.on_converted(*op.hold, granted.tokens[0], op.body<locks::Convert>().mode);
    return conclude(op, Granted{granted.tokens}, fx);
  }
  const bool wanted = op.giving_up == GivingUp::kNo || op.giving_up == GivingUp::kRefused;
  if (wanted && op.ref != 0) return conclude(op, make_holds(op, granted, now), fx);
  if (HF_MUTANT(late_grant_kept)) return conclude(op, given_up_outcome(op), fx);
  return_late_grant(op, granted.tokens);
  conclude(op, Done{}, fx);
}

// What was asked for isn't sent back: keys and values of puts are completed from the request.
void Core::on_txn_done(Op& op, locks::TxnDone done, Effects& fx) {
  const auto& txn = op.body<locks::Txn>();
  const std::vector<locks::TxnOp>& ops =
      done.succeeded || HF_MUTANT(told_as_if_then) ? txn.then : txn.orelse;
  if (done.results.size() != ops.size()) {
    return conclude(op, Failure{Code::internal, "the cell's answer doesn't fit the question", {}},
                    fx);
  }
  for (size_t i = 0; i < ops.size(); ++i) {
    base::KeyRow& row = done.results[i].row;
    if (done.results[i].kind != locks::OpResult::Kind::kStored) continue;
    if (row.key.empty()) row.key = ops[i].key;
    row.value = ops[i].value;
  }
  conclude(op, std::move(done), fx);
}

// Of several the caller hears when all are back, in whichever order that happens: one may have been
// refused at a limit, and be sent again later.
void Core::on_given_back(Op& op, Effects& fx) {
  calls_.for_each([&](Op& other) {
    if (op.ref == 0 || &other == &op || other.kind != OpKind::kRelease) return;
    if (other.gives_back_from != op.gives_back_from) return;
    other.ref = std::exchange(op.ref, 0);
    other.deadline = op.deadline;
    calls_.arm(other);
  });
  conclude(op, given_up_outcome(op), fx);
}

// The acquire came through although its caller was told, or is about to be told, that it didn't.
void Core::return_late_grant(Op& acquire, const std::vector<base::Token>& tokens) {
  Session* session = sessions_.find(acquire.session);
  if (acquire.session != 0 && (session == nullptr || !session->alive)) return;  // ends anyway
  const size_t count = HF_MUTANT(first_of_several_back) ? 1 : tokens.size();
  for (size_t i = 0; i < count; ++i) {
    const Ref ref = std::exchange(acquire.ref, 0);
    Op& op =
        make_under(acquire.session, OpKind::kRelease, ref, ref != 0 ? acquire.deadline : kNever);
    op.gives_back_from = acquire.id();
    op.giving_up = acquire.giving_up;
    const auto& body = acquire.body<locks::Acquire>();
    if (op.giving_up != GivingUp::kNo) {
      waits_.begin_giving_up(op,
                             {.lease = body.lease, .agent = body.agent, .locks = {body.locks[i]}});
    }
    op.make_command().body = locks::Release{body.lease, body.locks[i].name, tokens[i]};
    outbox_.submit(op);
  }
}

void Core::on_renew_response(Op& op, const RenewResponse& response, Instant now, Effects& fx) {
  router_.on_config(response.config_version, questions_);
  Instant sent = HF_MUTANT(deadline_from_answer) ? now : op.last_sent;
  bool single = response.alive.size() == 1 && response.alive[0];
  if (op.sessions.empty()) {
    if (single && op.adoption) return on_adoption_renewed(op, sent, now, fx);
    if (single) return conclude(op, Renewed{{}, sent}, fx);
    if (response.refusal) return conclude(op, to_failure(*response.refusal), fx);
    return conclude(op, Failure{Code::lease_not_found, "the lease is not there any more", {}}, fx);
  }
  for (size_t i = 0; i < op.sessions.size(); ++i) {
    Session* session = sessions_.find(op.sessions[i]);
    if (session == nullptr || !session->alive) continue;
    if (i >= response.alive.size()) {
      sessions_.on_unanswered(*session, now + kRefusedPause);
    } else if (!response.alive[i]) {
      const std::string why =
          response.refusal ? "the cell refuses to renew the lease: " + response.refusal->message
                           : "the cell says that the lease is not there any more";
      lose(*session, {Code::lease_lost, why, {}}, now, fx);
    } else if (sessions_.on_renewed(*session, sent)) {
      if (i < response.unnamed.size() && response.unnamed[i]) claim(*session, now);
      fx.session_events.push_back({session->id, DeadlineMoved{session->deadline}});
      HoldCounts counts;
      if (i < response.holds.size()) counts.holds = response.holds[i];
      if (i < response.losses.size()) counts.losses = response.losses[i];
      check_holds(LeaseRequest{session->lease}, holds_.doubts(session->id, counts, sent), now);
    }
  }
  const Session* session = sessions_.find(op.sessions[0]);
  conclude(op, Renewed{session != nullptr ? session->deadline : Instant{}, sent}, fx);
}

void Core::conclude(Op& op, Outcome outcome, Effects& fx) {
  complete(op, std::move(outcome), fx);
  if (op.partner != 0 && op.may_queue()) {
    // Its cancelling needn't begin any more; if it has, the number is answered in its time.
    Op& cancel = *calls_.find(op.partner);
    if (cancel.attempts == 0) finish(cancel, fx);
  }
  finish(op, fx);
}

// -- cancelling -----------------------------------------------------------------------------------

void Core::give_up(Op& op, GivingUp why, Instant now) {
  HF_ASSERT(op.may_queue() && op.attempts > 0 && op.partner == 0);
  op.giving_up = why;
  if (op.kind == OpKind::kAcquire) waits_.begin_giving_up(op, op.body<locks::Acquire>());
  outbox_.withdraw(op);  // the cancelling settles it; it isn't sent again
  op.resend_at = kNever;
  // Without a caller it keeps the one that it has, if any.
  if (op.kind == OpKind::kConvert) {
    op.deadline = kNever;
  } else if (op.ref != 0) {
    op.deadline = now + kCancelGrace;
  }
  calls_.arm(op);
  Op& cancel = make_under(op.session, OpKind::kCancelWait, 0, kNever);
  cancel.partner = op.id();
  op.partner = cancel.id();
  cancel.make_command().body = locks::CancelWait{op.number()};
  outbox_.submit(cancel);
}

Outcome Core::given_up_outcome(const Op& op) const {
  switch (op.giving_up) {
    case GivingUp::kNo:
    case GivingUp::kTimeout: break;
    case GivingUp::kCancelled: return Failure{Code::cancelled, "the wait was cancelled", {}};
    case GivingUp::kRefused: return op.refusal;
  }
  return NotAcquired{};
}

void Core::on_cancel_answer(Op& cancel, const locks::Answer& answer, Instant now, Effects& fx) {
  Op* acquire = calls_.find(cancel.partner);
  finish(cancel, fx);  // unlinks the two
  if (acquire == nullptr) return;
  const auto* granted = std::get_if<locks::Granted>(&answer);
  if (granted != nullptr && fits(*acquire, *granted)) {
    on_granted(*acquire, *granted, now, fx);
  } else if (const auto* error = std::get_if<base::Error>(&answer)) {
    on_acquire_error(*acquire, *error, now, fx);  // what the acquire itself was answered
  } else {
    conclude(*acquire, given_up_outcome(*acquire), fx);
  }
}

// -- refusals -------------------------------------------------------------------------------------

void Core::on_error(Op& op, const base::Error& error, ConnectionId from, Instant now, Effects& fx) {
  switch (error.code) {
    case ErrorCode::kNotLeader:
      router_.on_not_leader(from, error, now, fx, questions_);
      // That node has no leader to ask: whoever leads will do.
      if (op.kind == OpKind::kReadAnywhere) op.kind = OpKind::kRead;
      return requeue(op, now, fx);
    case ErrorCode::kUnavailable: router_.on_unavailable(from); return requeue(op, now, fx);
    case ErrorCode::kUnknownClient:
      if (op.is_mutation()) return on_unknown_client(op, fx);
      break;
    case ErrorCode::kResourceExhausted: return on_refused(op, error, now, fx);
    default: break;
  }
  on_final_error(op, error, now, fx);
}

// A limit was reached. A refusal that didn't go through the log is final only for a first and only
// attempt (G7): of two copies, one may be refused while the other is being chosen.
void Core::on_refused(Op& op, const base::Error& error, Instant now, Effects& fx) {
  switch (op.kind) {
    case OpKind::kAcquire:
    case OpKind::kConvert:
      if (op.attempts == 1 || HF_MUTANT(refusal_of_a_copy)) break;
      // It is being given up already: what its first copy did comes out with the cancelling.
      if (op.giving_up != GivingUp::kNo) return;
      op.refusal = to_failure(error);
      return give_up(op, GivingUp::kRefused, now);
    case OpKind::kOpen:
    case OpKind::kAdopt:
    case OpKind::kTxn:
    case OpKind::kSetTtl:
    case OpKind::kCommand:
      if (op.attempts == 1 || came_through_log(error)) break;
      return pause(op, now);
    case OpKind::kClose:
    case OpKind::kCancelWait:
    case OpKind::kRelease:
    case OpKind::kRegister: return pause(op, now);  // these end things: worth another try
    default: break;
  }
  on_final_error(op, error, now, fx);
}

void Core::pause(Op& op, Instant now) {
  op.resend_at = now + kRefusedPause;
  calls_.arm(op);
}

// The cell has no record of this client (it expired, or the cell was restored): numbers given under
// that id mean nothing any more, and late copies are refused.
void Core::on_unknown_client(Op& op, Effects& fx) {
  if (op.command().op.client == numbers_.client()) numbers_.set_client({});
  // A first and only attempt surely had no effect. To release a token or close a lease twice is the
  // same as once.
  bool repeatable = op.attempts == 1 || op.kind == OpKind::kRelease || op.kind == OpKind::kClose;
  if (repeatable && op.kind != OpKind::kCancelWait && op.kind != OpKind::kForget &&
      op.giving_up != GivingUp::kTimeout && op.giving_up != GivingUp::kCancelled) {
    numbers_.drop(op.command().op);
    op.attempts = 0;
    return outbox_.resubmit(op);
  }
  Failure unknown{
      Code::unavailable, "the cell has forgotten this client; the outcome is unknown", {}};
  if (op.kind == OpKind::kCancelWait && op.partner != 0) {
    Op& acquire = *calls_.find(op.partner);
    finish(op, fx);
    return conclude(acquire, std::move(unknown), fx);
  }
  conclude(op, std::move(unknown), fx);
}

// Another cell leads at these addresses: a restored one, or one that was founded anew. Numbers,
// clients and leases of the old one mean nothing there, or somebody else's.
void Core::leave_cell(Instant now, Effects& fx) {
  sessions_.for_each_alive([&](Session& session) {
    lose(session, {Code::lease_lost, "another cell answers at its addresses", {}}, now, fx);
  });
  numbers_.set_client({});
  registering_ = false;
  const Failure gone{Code::unavailable, "another cell answers now; the outcome is unknown", {}};
  calls_.for_each([&](Op& op) {
    bool fresh_open = op.kind == OpKind::kOpen && op.number() == 0;
    bool elsewhere = op.kind == OpKind::kRead || op.is_for_anybody();
    if (!fresh_open && !elsewhere) conclude(op, gone, fx);
  });
}

// The rules allow this client nothing. That is the answer to the calls that wait for an id.
void Core::on_register_refused(Op& op, const base::Error& error, Instant now, Effects& fx) {
  if (error.code != ErrorCode::kPermissionDenied) return pause(op, now);
  bool is_needed = false;
  calls_.for_each([&](Op& waiting) {
    if (!waiting.is_mutation() || !waiting.queued) return;
    if (waiting.attempts == 0 && !is_owed(waiting)) {
      conclude(waiting, to_failure(error), fx);
    } else {
      is_needed = true;
    }
  });
  if (is_needed) return pause(op, now);
  registering_ = false;
  finish(op, fx);
}

void Core::on_final_error(Op& op, const base::Error& error, Instant now, Effects& fx) {
  op.heard = !may_come_before_the_log(error.code);
  switch (op.kind) {
    case OpKind::kAcquire:
    case OpKind::kConvert: return on_acquire_error(op, error, now, fx);
    case OpKind::kCancelWait: return on_cancel_answer(op, error, now, fx);
    case OpKind::kRelease: return on_release_error(op, error, now, fx);
    case OpKind::kRegister: return on_register_refused(op, error, now, fx);
    case OpKind::kSetTtl:
      if (error.code == ErrorCode::kUnsupported) on_ttl_refused(op, now);
      break;
    case OpKind::kClose:
      // The session's lease is over, which is what was asked for.
      if (op.keep && error.code == ErrorCode::kLeaseNotFound) return conclude(op, Done{}, fx);
      break;
    case OpKind::kRenew:
      if (op.ref == 0) unanswered(op, now + kRefusedPause);
      break;
    default: break;
  }
  conclude(op, to_failure(error), fx);
}

void Core::on_acquire_error(Op& op, const base::Error& error, Instant now, Effects& fx) {
  Session* session = sessions_.find(op.session);
  if (error.code == ErrorCode::kLeaseNotFound && session != nullptr) {
    lose(*session, {Code::lease_lost, error.message, error.detail}, now, fx);
  }
  bool busy = error.code == ErrorCode::kWouldBlock || error.code == ErrorCode::kLockDelay;
  if (op.giving_up != GivingUp::kNo && (busy || error.code == ErrorCode::kCancelled)) {
    return conclude(op, given_up_outcome(op), fx);
  }
  if (busy && !op.wait) return conclude(op, NotAcquired{}, fx);
  if (op.kind == OpKind::kConvert && error.code == ErrorCode::kNotHeld) {
    holds_.take_away(*op.hold, fx);
    return conclude(op, Failure{Code::lock_lost, "the lock was lost: " + error.message, {}}, fx);
  }
  conclude(op, to_failure(error), fx);
}

void Core::on_release_error(Op& op, const base::Error& error, Instant now, Effects& fx) {
  Session* session = sessions_.find(op.session);
  if (error.code == ErrorCode::kLeaseNotFound && session != nullptr) {
    lose(*session, {Code::lease_lost, error.message, error.detail}, now, fx);
  }
  if (op.giving_up != GivingUp::kNo) return on_given_back(op, fx);
  const bool is_over = error.code == ErrorCode::kLeaseNotFound;
  if (session != nullptr && (is_over || error.code == ErrorCode::kNotHeld)) {
    // Before its deadline a lease whose session is over can only have been closed, which released
    // it; or it was adopted before that, and holds on.
    const bool adopted =
        std::ranges::any_of(error.detail, [](const auto& each) { return each.first == "adopted"; });
    const bool closed = is_over && !session->alive && now < session->deadline && !adopted;
    if (closed) return conclude(op, Done{}, fx);
    // A grant is released once: that it isn't held any more is somebody else's doing.
    return conclude(op, Failure{Code::lock_lost, "the lock was lost: " + error.message, {}}, fx);
  }
  conclude(op, to_failure(error), fx);
}

void Core::on_call_failed(Op& op, const CallFailed& failed, Instant now, Effects& fx) {
  Failure why{failed.code, failed.message, {}};
  switch (op.kind) {
    case OpKind::kRegister: return pause(op, now);
    case OpKind::kSetTtl:
      if (failed.code == Code::unsupported) on_ttl_refused(op, now);
      break;
    case OpKind::kAcquire:
    case OpKind::kConvert:
      if (op.ref == 0 || op.giving_up != GivingUp::kNo) return;  // its cancelling settles it
      op.refusal = std::move(why);
      return give_up(op, GivingUp::kRefused, now);
    case OpKind::kCancelWait:
      if (op.partner != 0) {
        Op& acquire = *calls_.find(op.partner);
        finish(op, fx);
        return conclude(acquire, std::move(why), fx);
      }
      break;
    case OpKind::kRenew:
      if (op.ref == 0) unanswered(op, now + kRefusedPause);
      break;
    default: break;
  }
  conclude(op, std::move(why), fx);
}

}  // namespace holdfast::client
