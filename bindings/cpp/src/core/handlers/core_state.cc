#include "bindings/cpp/src/core/handlers/core_state.h"

#include "lockcore/base/mutant.h"

namespace holdfast::client {

std::string CoreState::with_outage(const std::string& message) const {
  return message + " (" + causes.of_outage(now - options.request_timeout, now) + ")";
}

Session* CoreState::living(SessionId id, Ref ref, Effects& fx) {
  if (Session* session = sessions.find_alive(id)) return session;
  fx.complete(ref, Failure{Code::lease_lost,
                           with_cause("the session is closed or has expired", causes.of_loss(id))});
  return nullptr;
}

Op& CoreState::make(OpKind kind, Ref ref, SessionId session, base::Instant deadline) {
  Op& op = calls.make(kind, ref, deadline);
  op.session = session;
  if (session != 0) sessions.retain(session);
  return op;
}

void complete(Op& op, Outcome outcome, Effects& fx) {
  fx.complete(std::exchange(op.ref, 0), std::move(outcome));
}

void CoreState::finish(Op& op, Effects& fx) {
  HF_ASSERT(op.ref == 0);
  // A cancel that was already sent must stay until its request number gets a response.
  if (Op* cancel = cancel_of(op); cancel != nullptr && cancel->attempts == 0) finish(*cancel, fx);
  if (Op* first = first_of(op)) finish(*first, fx);
  outbox.recall(op, fx);
  outbox.withdraw(op);
  if (op.number() != 0) numbers.settle(op.command().op, op.heard);
  if (op.session != 0) sessions.let_go(op.session);
  if (op.kind == OpKind::kConvert) holds.end_conversion(waits.of(op).hold);
  if (op.kind == OpKind::kRegister) register_refusal.clear();
  calls.remove(op);
  waits.end(op);
}

void CoreState::conclude(Op& op, Outcome outcome, Effects& fx) {
  complete(op, std::move(outcome), fx);
  finish(op, fx);
}

Op* CoreState::cancel_of(Op& op) {
  return op.may_queue() && op.is_given_up() ? calls.find(op.find<GivenUp>()->cancel) : nullptr;
}

Op* CoreState::first_of(Op& op) {
  const Opening* opening = op.find<Opening>();
  return opening != nullptr ? calls.find(opening->first) : nullptr;
}

// Under a bare lease, a release is owed only for a late grant, which the caller never received.
bool is_owed(const Op& op) {
  if (HF_MUTANT(unsent_release_dropped)) return false;
  if (const auto* cancel = std::get_if<Cancelling>(&op.context)) return cancel->wait == 0;
  if (op.kind == OpKind::kRelease) return op.session != 0 || op.is_given_up();
  return op.kind == OpKind::kClose && op.session != 0;
}

void CoreState::check_invariants() {
  router.check_invariants();
  sessions.check_invariants();
  calls.check_invariants();
  numbers.check_invariants();
  outbox.check_invariants();
  waits.check_invariants();
  holds.check_invariants();
  HF_ASSERT(agents.claims() == waits.claims() + holds.claims());
  HF_ASSERT(calls.count(OpKind::kRegister) <= 1);
  calls.for_each(
      [&](const Op& op) { HF_ASSERT(op.session == 0 || sessions.find(op.session) != nullptr); });
}

}  // namespace holdfast::client
