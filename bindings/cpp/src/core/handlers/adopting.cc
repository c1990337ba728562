#include "bindings/cpp/src/core/handlers/adopting.h"

#include "bindings/cpp/src/core/handlers/leasing.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client::adopting {

namespace {

std::optional<Failure> refuse_adoption(CoreState& s, const AdoptCall& call) {
  bool is_adopting = false;
  s.calls.for_each([&](Op& op) {
    const Adoption* adoption = op.find<Adoption>();
    is_adopting |= adoption != nullptr && op.ref != 0 && adoption->lease.lease == call.lease;
  });
  if (is_adopting) return Failure{Code::conflict, "this process is already adopting the lease"};
  // adopt() ends this process's sessions for the lease, so reject a wrong secret before that.
  bool is_wrong = false;
  s.sessions.for_each_alive([&](const Session& session) {
    is_wrong |= session.lease == call.lease && session.secret != call.secret;
  });
  if (is_wrong) {
    return Failure{Code::permission_denied, "can't adopt the lease: the secret is wrong"};
  }
  return std::nullopt;
}

// Moves the caller and the adoption's state to the op of the next step.
void pass_on(CoreState& s, Op& op, Op& next, Effects& fx) {
  next.ref = std::exchange(op.ref, 0);
  next.context = std::move(op.context);
  s.finish(op, fx);
}

}  // namespace

// After an adoption, the cell rejects this process's earlier requests under the lease
// (LockTable::State::lease_for). So its existing sessions for the lease are lost here, and only one
// adoption of a lease may run at a time.
void adopt(CoreState& s, Ref ref, AdoptCall call, Effects& fx) {
  if (auto refusal = refuse_adoption(s, call)) return fx.complete(ref, std::move(*refusal));
  s.sessions.for_each_alive([&](const Session& session) {
    if (session.lease != call.lease) return;
    leasing::lose(s, session.id, {Code::lease_lost, "the lease was adopted by another session"},
                  fx);
  });
  Op& op = s.submit(OpKind::kAdopt, ref, 0, s.timeout(),
                    locks::AdoptLease{call.lease, std::move(call.secret), std::move(call.owner)});
  op.context = Adoption{{.lease = call.lease}, call.renew_by_hand, call.ride_out, {}};
}

void on_adopted(CoreState& s, Op& op, const locks::LeaseOpened& lease, Effects& fx) {
  s.agents.skip_holders();
  if (op.ref == 0) return s.finish(op, fx);
  op.find<Adoption>()->lease = lease;
  pass_on(s, op, s.submit(OpKind::kRead, 0, 0, op.deadline, LeaseRequest{lease.lease}), fx);
}

void on_time_left(CoreState& s, Op& op, base::Duration left, Effects& fx) {
  Adoption& adoption = *op.find<Adoption>();
  // `left` was measured on the leader's clock. Add 2ε for the drift between two clocks.
  const auto belief = left + left * 2 * base::kDriftPerMille / 1000 + base::Duration::from_ms(1);
  adoption.usable_from = HF_MUTANT(adopted_at_once) ? s.now : s.now + belief;
  const RenewRequest request{{adoption.lease.lease}, s.numbers.client()};
  pass_on(s, op, s.submit(OpKind::kRenew, 0, 0, op.deadline, request), fx);
}

void on_renewed(CoreState& s, Op& op, base::Instant sent, Effects& fx) {
  const Adoption& adoption = *op.find<Adoption>();
  Session& session = s.sessions.add(adoption.lease, sent, adoption.renew_by_hand, s.now);
  s.sessions.renew_by_hand(session, false, s.now);  // the program can't call renew() yet
  pass_on(s, op, s.make(OpKind::kAdopted, 0, session.id, adoption.usable_from), fx);
}

void on_usable(CoreState& s, Op& op, Effects& fx) {
  const Adoption& adoption = *op.find<Adoption>();
  Session* session = s.sessions.find_alive(op.session);
  // Fail instead of returning an expired session: it has no on_lost callback yet to report that.
  if (session == nullptr || session->deadline <= s.now) {
    return s.conclude(
        op, Failure{Code::lease_lost, "can't take over the lease: it expired or was closed"}, fx);
  }
  session->ride_out = adoption.ride_out;
  s.sessions.hand_out(*session, s.now);
  s.sessions.renew_by_hand(*session, adoption.renew_by_hand, s.now);
  s.conclude(op, session->opened(adoption.lease), fx);
}

}  // namespace holdfast::client::adopting
