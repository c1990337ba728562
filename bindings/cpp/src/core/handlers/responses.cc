#include "bindings/cpp/src/core/handlers/responses.h"

#include <algorithm>

#include "bindings/cpp/src/core/handlers/acquiring.h"
#include "bindings/cpp/src/core/handlers/adopting.h"
#include "bindings/cpp/src/core/handlers/leasing.h"
#include "bindings/cpp/src/core/handlers/releasing.h"
#include "bindings/cpp/src/core/handlers/renewing.h"
#include "bindings/cpp/src/core/handlers/reporting.h"
#include "bindings/cpp/src/core/handlers/sending.h"
#include "bindings/cpp/src/core/page_sizer.h"
#include "lockcore/base/error_text.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client::responses {

namespace {

using base::ErrorCode;

// -- failures -------------------------------------------------------------------------------------

// Whether a node may return this error without committing the command. In that case the cell hasn't
// seen the acknowledgements in the command's OpId.
bool may_come_before_the_log(ErrorCode code) {
  return code == ErrorCode::kInternal || code == ErrorCode::kInvalidArgument ||
         code == ErrorCode::kResourceExhausted || code == ErrorCode::kPermissionDenied ||
         code == ErrorCode::kUnauthenticated || code == ErrorCode::kUnsupported;
}

std::string_view limit_of(const base::Error& refusal) {
  return refusal.detail.empty() ? std::string_view() : refusal.detail.front().second;
}

// True if a limit of the state machine refused the command. Every retry then gets the same answer.
bool came_through_log(const base::Error& refusal) {
  constexpr std::string_view kOfTheState[] = {
      "leases", "policies", "keys", "keyBytes", "rules", "sequenceNumbers", "txnAnswerBytes"};
  const std::string_view limit = limit_of(refusal);
  return limit.starts_with("quota") ||
         std::ranges::find(kOfTheState, limit) != std::end(kOfTheState);
}

// Fails the op without a retry. If it is a cancel, the wait that it cancels fails too.
void fail(CoreState& s, Op& op, const Failure& why, Effects& fx) {
  // If SetLeaseTtl is unsupported, undo the TTL change, unless an earlier attempt may have worked.
  if (op.kind == OpKind::kSetTtl && why.code == Code::unsupported && op.attempts == 1) {
    s.sessions.end_ttl_change(*s.sessions.find(op.session), op.id, /*is_applied=*/false, s.now);
  }
  if (op.kind == OpKind::kRenew && op.find<Opening>()) {
    complete(op, why, fx);
    return leasing::give_up_opened(s, op, fx);
  }
  if (op.kind == OpKind::kRenew && op.ref == 0) {
    renewing::on_unanswered(s, op, s.now + kRefusedPause);
  }
  // Every further check of the grant would be denied too, so cancel the acquire to free its locks.
  if (const GrantCheck* check = op.find<GrantCheck>();
      check && why.code == Code::permission_denied) {
    Op* acquire = s.calls.find(check->acquire);
    if (acquire != nullptr && acquire->ref != 0 && !acquire->is_given_up()) {
      acquiring::give_up(s, *acquire, {why});
    }
  }
  const Cancelling* cancelling = op.find<Cancelling>();
  Op* wait = cancelling != nullptr ? s.calls.find(cancelling->wait) : nullptr;
  s.conclude(op, why, fx);
  if (wait != nullptr) s.conclude(*wait, why, fx);
}

// One attempt of an acquire or conversion has failed, but the cell may have applied another
// attempt. Cancel the op to learn its outcome. If it was granted, the caller still gets the grant.
void doubt_wait(CoreState& s, Op& op, const Failure& why) {
  if (!op.is_given_up()) acquiring::give_up(s, op, {why, /*is_wanted=*/true});
}

// If the access rules deny registration, unsent mutations fail too, unless is_owed() applies.
void on_register_refused(CoreState& s, Op& op, const base::Error& error, Effects& fx) {
  if (error.code == ErrorCode::kResourceExhausted) {
    const bool is_first = s.register_refusal.empty();
    s.register_refusal = base::error_text(error);
    if (is_first) fx.log(LogLevel::warning, "waiting to register: " + s.register_refusal);
  }
  if (error.code != ErrorCode::kPermissionDenied) return s.outbox.pause(op, s.now);
  bool is_needed = false;
  s.calls.for_each([&](Op& waiting) {
    if (!waiting.is_mutation() || !waiting.queued) return;
    if (waiting.attempts == 0 && !is_owed(waiting)) {
      s.conclude(waiting, to_failure(error), fx);
    } else {
      is_needed = true;
    }
  });
  is_needed ? s.outbox.pause(op, s.now) : s.finish(op, fx);
}

void on_final_error(CoreState& s, Op& op, const base::Error& error, Effects& fx) {
  op.heard = !may_come_before_the_log(error.code);
  if (op.may_queue()) return acquiring::on_error(s, op, error, fx);
  if (op.kind == OpKind::kRelease) return releasing::on_error(s, op, error, fx);
  if (op.kind == OpKind::kRegister) return on_register_refused(s, op, error, fx);
  if (op.kind == OpKind::kCancelWait) {
    locks::Answer answer = error;
    return acquiring::on_cancel_answer(s, op, answer, fx);
  }
  // The lease is already gone, so the close has succeeded.
  if (op.kind == OpKind::kClose && op.session != 0 && error.code == ErrorCode::kLeaseNotFound) {
    return s.conclude(op, Done{.was_lease_gone = true}, fx);
  }
  fail(s, op, to_failure(error), fx);
}

// G7: a rejection that didn't go through the log is final only if there was just one attempt. After
// a retry, one attempt may be rejected while another is being committed.
void on_limit(CoreState& s, Op& op, const base::Error& error, Effects& fx) {
  switch (op.kind) {
    case OpKind::kAcquire:
    case OpKind::kConvert:
      if (op.attempts == 1 || HF_MUTANT(refusal_of_a_copy)) break;
      return doubt_wait(s, op, to_failure(error));
    case OpKind::kOpen:
    case OpKind::kAdopt:
    case OpKind::kTxn:
    case OpKind::kSetTtl:
    case OpKind::kCommand:
      if (op.attempts == 1 || came_through_log(error)) break;
      return s.outbox.pause(op, s.now);
    case OpKind::kClose:
    case OpKind::kCancelWait:
    case OpKind::kRelease: return s.outbox.pause(op, s.now);  // these free resources, so retry
    case OpKind::kRead:
      // After a restart or a restore, all watches read the node's record at the same time.
      if (!op.wait || limit_of(error) != "recordReads") break;
      return s.outbox.pause(op, s.now);
    default: break;
  }
  on_final_error(s, op, error, fx);
}

// G7: whether the op's client ID was never registered, because the leader that issued its ticket
// was replaced first. That is certain if it is too early for a registration to have expired.
bool was_never_registered(const Op& op, const base::Error& unknown_client) {
  const std::optional<uint64_t> cell_time_ms = number_in(unknown_client, "cellTimeMs");
  return cell_time_ms && *cell_time_ms <= op.kept_until_ms;
}

// The cell has no record of this client: the record expired, the cell was restored, or the ticket
// has lapsed. The request numbers under that ID are void, and the cell rejects late retries.
void on_unknown_client(CoreState& s, Op& op, const base::Error& error, Effects& fx) {
  if (op.command().op.client == s.numbers.client()) s.numbers.set_client({});
  if (Op* first = s.first_of(op)) s.finish(*first, fx);
  const bool is_unused = was_never_registered(op, error);
  if (is_unused && op.may_queue() && op.is_given_up()) return;  // its cancel decides the outcome
  if (is_unused && op.kind == OpKind::kCancelWait) {
    locks::Answer answer = locks::WaitCancelled{};
    return acquiring::on_cancel_answer(s, op, answer, fx);
  }
  // Resending under a new ID is safe if the only attempt was rejected, or if the op is idempotent,
  // like a release or a close.
  const bool is_harmless =
      is_unused || op.attempts == 1 || op.kind == OpKind::kRelease || op.kind == OpKind::kClose;
  const bool needs_old_id = op.kind == OpKind::kCancelWait || op.kind == OpKind::kForget;
  if (is_harmless && !needs_old_id && op.is_wanted()) return s.outbox.resubmit_as_new(op);
  fail(s, op,
       {Code::unavailable,
        s.with_outage(
            "this client's registration with the cell has expired; the outcome is unknown")},
       fx);
}

void on_error(CoreState& s, Op& op, const base::Error& error, ConnectionId from, Effects& fx) {
  if (error.code == ErrorCode::kNotLeader) {
    s.router.on_not_leader(from, error, s.now, fx);
    // The node couldn't serve the read without a leader, so send the retry to the next leader.
    if (op.kind == OpKind::kReadAnywhere) s.calls.change_kind(op, OpKind::kRead);
    sending::requeue(s, op, fx);
  } else if (error.code == ErrorCode::kUnavailable) {
    s.router.on_unavailable(from);
    sending::requeue(s, op, fx);
  } else if (error.code == ErrorCode::kUnknownClient && op.is_mutation()) {
    on_unknown_client(s, op, error, fx);
  } else if (error.code == ErrorCode::kResourceExhausted) {
    on_limit(s, op, error, fx);
  } else {
    on_final_error(s, op, error, fx);
  }
}

void on_call_failed(CoreState& s, Op& op, const Failure& why, Effects& fx) {
  if (op.kind == OpKind::kRegister) return s.outbox.pause(op, s.now);
  if (!op.may_queue()) return fail(s, op, why, fx);
  if (op.ref != 0) doubt_wait(s, op, why);
}

// -- results --------------------------------------------------------------------------------------

// Copies the keys and values of puts from the request, because the cell doesn't echo them. Returns
// false if the results don't match the request.
bool fill_in_puts(const locks::Txn& txn, locks::TxnDone& done) {
  const auto& asked = done.succeeded || HF_MUTANT(told_as_if_then) ? txn.then : txn.orelse;
  if (done.results.size() != asked.size()) return false;
  for (size_t i = 0; i < asked.size(); ++i) {
    base::KeyRow& row = done.results[i].row;
    if (done.results[i].kind != locks::OpResult::Kind::kStored) continue;
    if (row.key.empty()) row.key = asked[i].key;
    row.value = asked[i].value;
  }
  return true;
}

void on_answer(CoreState& s, Op& op, locks::Answer& answer, Effects& fx) {
  op.heard = true;
  if (op.kind == OpKind::kCancelWait) return acquiring::on_cancel_answer(s, op, answer, fx);
  if (op.kind == OpKind::kRegister) {
    const auto* registered = std::get_if<locks::ClientRegistered>(&answer);
    if (registered == nullptr) return s.outbox.pause(op, s.now);
    s.numbers.set_client(registered->client);
    return s.finish(op, fx);
  }
  if (const auto* opened = std::get_if<locks::LeaseOpened>(&answer)) {
    if (op.kind == OpKind::kOpen) return leasing::on_opened(s, op, *opened, fx);
    if (op.kind == OpKind::kAdopt) return adopting::on_adopted(s, op, *opened, fx);
  } else if (auto* granted = std::get_if<locks::Granted>(&answer)) {
    if (op.may_queue() && op.fits(*granted)) return acquiring::on_granted(s, op, *granted, fx);
  } else if (auto* done = std::get_if<locks::TxnDone>(&answer)) {
    const bool fits = op.kind == OpKind::kTxn && fill_in_puts(op.body<locks::Txn>(), *done);
    if (fits) return s.conclude(op, std::move(*done), fx);
  } else if (std::holds_alternative<locks::Done>(answer)) {
    if (op.is_given_up()) return acquiring::on_given_back(s, op, fx);
    if (op.kind == OpKind::kSetTtl) return renewing::on_ttl_set(s, op, fx);
    return s.conclude(op, Done{}, fx);
  }
  s.conclude(op, Failure{Code::internal, "the cell's response doesn't match the request"}, fx);
}

void on_status(CoreState& s, Op& op, const StatusResponse& status, ConnectionId from, Effects& fx) {
  const auto [node, survey] = *op.find<Question>();
  if (node == kNoNode) {
    s.lifeline.on_status(status, s.now, fx);
    if (s.lifeline.is_ready()) sending::repeat_renewals(s, fx);
  } else if (!s.router.is_probe(from) || s.router.on_probe_status(status, s.now, fx)) {
    const Router::Question question{node, std::get<StatusRequest>(op.request)};
    s.router.on_status(question, status, s.outbox.load(), s.now, fx);
    s.surveys.on_status(survey, node, status, s.now);
  }
  s.finish(op, fx);
}

// Returns the connection to which the router should attribute the response: its own connection to
// the leader if the lifeline is ready and a leader is presumed, and otherwise `from`.
ConnectionId on_lifeline_response(CoreState& s, const Op& op, const Response& response,
                                  ConnectionId from, Effects& fx) {
  s.lifeline.on_answer(s.now - op.last_sent, s.now);
  const bool is_good = std::holds_alternative<RenewResponse>(response) ||
                       std::holds_alternative<StatusResponse>(response);
  const ConnectionId leader = s.lifeline.is_ready() ? s.router.presumed_leader() : 0;
  if (!is_good) s.lifeline.close(s.now, fx);
  return leader != 0 ? leader : from;
}

void on_renewed(CoreState& s, Op& op, const RenewResponse& response, Effects& fx) {
  s.router.on_config(response.config_version);
  s.router.dial_lost_members(s.now, fx);
  // G4: the lease's deadline counts from when the successful attempt was sent.
  const base::Instant sent = HF_MUTANT(deadline_from_answer) ? s.now : op.last_sent;
  if (op.find<Adoption>() && response.has_one_alive()) return adopting::on_renewed(s, op, sent, fx);
  if (op.find<Opening>()) return leasing::on_first_renewal(s, op, response, sent, fx);
  renewing::on_renewed(s, op, response, sent, fx);
}

// Logs the errors that the core retries, which no caller sees, and saves them to explain failures.
void report_if_retried(CoreState& s, const Op& op, const base::Error* error,
                       const Response& response, ConnectionId from, Effects& fx) {
  const bool is_own = op.ref == 0 && (op.kind == OpKind::kRenew || op.kind == OpKind::kRegister);
  if (error != nullptr) {
    const bool is_passing =
        error->code == ErrorCode::kNotLeader || error->code == ErrorCode::kUnavailable;
    if (is_own || is_passing) reporting::on_rejected(s, from, base::error_text(*error), fx);
  } else if (const auto* failed = std::get_if<CallFailed>(&response); failed && is_own) {
    reporting::on_rejected(s, from, failed->message, fx);
  }
}

// Passes the result of a read to the caller unchanged.
void on_result(CoreState& s, Op& op, Response& response, Effects& fx) {
  if (const auto* page = std::get_if<EventsResponse>(&response); page && op.sizer() != nullptr) {
    op.sizer()->on_page(*page, s.now - op.last_sent);
  }
  const auto pass_on = [&]<class Result>(Result& result) {
    if constexpr (std::is_constructible_v<Outcome, Result>) complete(op, std::move(result), fx);
  };
  std::visit(pass_on, response);
  s.finish(op, fx);
}

}  // namespace

void on_response(CoreState& s, Op& op, Response& response, Effects& fx) {
  ConnectionId from = op.connection;
  sending::on_heard(s, from, fx);
  s.outbox.land(op);
  auto* answer = std::get_if<locks::Answer>(&response);
  const base::Error* error =
      answer != nullptr ? std::get_if<base::Error>(answer) : std::get_if<base::Error>(&response);
  report_if_retried(s, op, error, response, from, fx);
  if (op.kind == OpKind::kRenew) s.lifeline.on_renewal_answered();
  if (s.lifeline.is(from)) {
    from = on_lifeline_response(s, op, response, from, fx);
  } else if (error == nullptr || error->code != ErrorCode::kNotLeader) {
    s.router.on_answer(from, s.now - op.last_sent, s.now);
  }

  if (op.find<Ahead>() != nullptr) return;
  if (error != nullptr) {
    on_error(s, op, *error, from, fx);
  } else if (answer != nullptr) {
    on_answer(s, op, *answer, fx);
  } else if (const auto* failed = std::get_if<CallFailed>(&response)) {
    on_call_failed(s, op, {failed->code, failed->message}, fx);
  } else if (const auto* status = std::get_if<StatusResponse>(&response)) {
    on_status(s, op, *status, from, fx);
  } else if (const auto* renewed = std::get_if<RenewResponse>(&response)) {
    on_renewed(s, op, *renewed, fx);
  } else if (op.find<GrantCheck>() != nullptr) {
    acquiring::on_grant_checked(s, op, response, fx);
  } else if (op.kind == OpKind::kCheck) {
    renewing::on_checked(s, op, response, fx);
  } else if (const auto* lease = std::get_if<LeaseInfo>(&response); lease && op.find<Adoption>()) {
    adopting::on_time_left(s, op, base::Duration::from_ms(lease->remaining.count()), fx);
  } else {
    on_result(s, op, response, fx);
  }
}

}  // namespace holdfast::client::responses
