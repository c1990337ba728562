#include "bindings/cpp/src/core/handlers/deadlines.h"

#include "bindings/cpp/src/core/handlers/acquiring.h"
#include "bindings/cpp/src/core/handlers/adopting.h"
#include "bindings/cpp/src/core/handlers/leasing.h"
#include "bindings/cpp/src/core/handlers/sending.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client::deadlines {

namespace {

Failure out_of_time(const CoreState& s, const Op& op) {
  // These requests are sent like reads, but the leader executes them even if their caller has gone.
  const bool is_admin = std::holds_alternative<MemberRequest>(op.request) ||
                        std::holds_alternative<TransferRequest>(op.request);
  const bool may_happen = (op.is_mutation() || is_admin) && (op.attempts > 0 || is_owed(op));
  if (auto refusal = s.router.refusal(); refusal && !may_happen) return std::move(*refusal);
  std::string unknown = may_happen ? "; the outcome is unknown" : "";
  if (may_happen && is_admin) unknown += ": the change may still take effect";
  // If an op is unsent although a leader is known, it is queued behind an unanswered one, so the
  // error names that leader. During a large transfer, an unresponsive leader is more likely slow
  // than dead, so it still counts as the leader until its connection is overdue.
  const Connection* presumed = s.router.presumed_connection();
  const bool is_in_time = presumed != nullptr && s.router.node_of(presumed->id).has_value();
  const bool is_transfer =
      is_in_time && (presumed->is_mid_answer || s.outbox.bytes_in_flight() >= kBulkBytes);
  const ConnectionId leader = is_transfer ? presumed->id : s.router.leader();
  if (leader == 0 ||
      (op.in_flight != 0 && op.connection != leader && !s.lifeline.is(op.connection))) {
    return {Code::unavailable, s.with_outage("no active leader was found in time") + unknown};
  }
  const std::string& address = s.router.presumed_address();
  if (op.is_mutation() && !s.register_refusal.empty()) {
    return {Code::unavailable,
            "this client was not registered in time: " + s.register_refusal + unknown,
            {{"leader", address}}};
  }
  return {op.is_mutation() ? Code::unavailable : Code::timeout,
          "the leader (" + address + ") did not answer in time" + unknown,
          {{"leader", address}}};
}

void go_on_alone(CoreState& s, Op& op, base::Instant until, Effects& fx) {
  complete(op, out_of_time(s, op), fx);
  s.calls.set_deadline(op, until);
}

void on_wait_over(CoreState& s, Op& op, Effects& fx) {
  // The op was held back by this client's other waits, not by an outage, so report NotAcquired.
  const bool lacks_room = op.queued && op.attempts == 0 && op.wait && !op.deadline_until_sent &&
                          s.outbox.holds_back_waits();
  if (lacks_room || s.waits.is_in_line(op)) return s.conclude(op, NotAcquired{}, fx);
  if (op.ref == 0 || op.attempts == 0) {
    if (Op* cancel = s.cancel_of(op)) s.finish(*cancel, fx);
    return s.conclude(op, out_of_time(s, op), fx);
  }
  if (HF_MUTANT(wait_left_behind)) return s.conclude(op, NotAcquired{}, fx);
  if (!op.is_given_up()) return acquiring::give_up(s, op, {});
  if (HF_MUTANT(unknown_told_as_no)) complete(op, NotAcquired{}, fx);
  go_on_alone(s, op, base::kNever, fx);  // until the cancel gets a response or the lease expires
}

}  // namespace

void on_deadline(CoreState& s, Op& op, Effects& fx) {
  if (op.kind == OpKind::kAdopted) return adopting::on_usable(s, op, fx);
  if (op.kind == OpKind::kRenew && op.ref == 0) sending::close_kept(s, op.connection, fx);
  if (op.ref != 0 && op.find<Opening>()) {
    if (leasing::prolong_open(s, op)) return;
    if (op.kind == OpKind::kRenew) return leasing::give_up_opened(s, op, fx);
    return leasing::give_up_open(s, op, out_of_time(s, op), fx);
  }
  if (op.find<Ahead>()) return acquiring::give_up_first(s, *s.sessions.find(op.session), fx);
  if (op.may_queue()) return on_wait_over(s, op, fx);
  if (op.ref != 0 && is_owed(op)) {
    // Keep retrying after the caller's timeout: the lease is renewed, so the lock would stay held.
    if (op.kind == OpKind::kRelease) return go_on_alone(s, op, base::kNever, fx);
    return go_on_alone(s, op, leasing::surely_over(s, s.sessions.find(op.session)->ttl), fx);
  }
  s.conclude(op, out_of_time(s, op), fx);
}

}  // namespace holdfast::client::deadlines
