// Core: adopting a lease: a session for a living lease that another client had.
//
// Whoever had the lease may believe in it as long as its last renewal lets it, and learns only at
// its next one that it is gone. So the lease is taken over first, which ends the other's renewals;
// then the leader is asked how long the lease had left, which bounds that belief; then it is
// renewed, as any session's; and the caller has it when that time is over (G4).
#include <algorithm>
#include <utility>

#include "bindings/cpp/src/core/core.h"
#include "bindings/cpp/src/core/lease_time.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;

// The cell refuses what this process asked for under the lease before it adopted it, by its number
// (LockTable::State::lease_for). So sessions of before end here, and nothing is asked under the
// lease from here on until it is adopted: by one adoption at a time.
void Core::adopt(Ref ref, AdoptCall call, Instant now, Effects& fx) {
  begin_event();
  if (is_adopting(call.lease)) {
    fx.completions.push_back(
        {ref, Failure{Code::conflict, "this process is adopting the lease already", {}}});
  } else if (has_other_secret(call)) {
    fx.completions.push_back(
        {ref, Failure{Code::permission_denied, "this is not the secret of the lease", {}}});
  } else {
    sessions_.for_each_alive([&](Session& session) {
      if (session.lease != call.lease) return;
      lose(session, {Code::lease_lost, "the lease is adopted by another session", {}}, now, fx);
    });
    Op& op = calls_.make(OpKind::kAdopt, ref, now + options_.request_timeout);
    op.renew_by_hand = call.renew_by_hand;
    op.make_command().body =
        locks::AdoptLease{call.lease, std::move(call.secret), std::move(call.owner)};
    outbox_.submit(op);
  }
  settle(now, fx);
}

bool Core::is_adopting(base::LeaseId lease) {
  return calls_.any_of([lease](const Op& op) {
    if (op.ref == 0) return false;  // one that was given up comes too late
    if (op.adoption) return op.adoption->lease.lease == lease;
    return op.kind == OpKind::kAdopt && op.body<locks::AdoptLease>().lease == lease;
  });
}

// A living session of this process knows better: it needn't end for what the cell would refuse.
bool Core::has_other_secret(const AdoptCall& call) {
  bool other = false;
  sessions_.for_each_alive([&](Session& session) {
    other |= session.lease == call.lease && session.secret != call.secret;
  });
  return other;
}

// The next step on the way of an adoption, for the same caller.
Op& Core::go_on_with(Op& op, OpKind kind, Effects& fx) {
  Op& next = calls_.make(kind, std::exchange(op.ref, 0), op.deadline);
  next.adoption = std::move(op.adoption);
  next.renew_by_hand = op.renew_by_hand;
  finish(op, fx);
  return next;
}

void Core::on_adopted(Op& op, const locks::LeaseOpened& opened, Effects& fx) {
  // Holders of before are not ours, and new ones must not be taken for them.
  last_holder_ = std::max(last_holder_, random_.next() >> 2);
  if (op.ref == 0) return conclude(op, Done{}, fx);  // nobody waits for it any more
  op.adoption = std::make_unique<Adoption>(Adoption{opened, {}});
  Op& question = go_on_with(op, OpKind::kRead, fx);
  question.request = LeaseRequest{opened.lease};
  outbox_.submit(question);
}

void Core::on_time_left(Op& op, Duration left, Instant now, Effects& fx) {
  // By the leader's clock; 2ε covers the difference of two clocks' rates.
  const Duration others = left + left * 2 * base::kDriftPerMille / 1000 + Duration::from_ms(1);
  op.adoption->usable_from = HF_MUTANT(adopted_at_once) ? now : now + others;
  Op& renewal = go_on_with(op, OpKind::kRenew, fx);
  renewal_of(renewal, numbers_.client()).leases.push_back(renewal.adoption->lease.lease);
  outbox_.submit(renewal);
}

void Core::on_adoption_renewed(Op& op, Instant sent, Instant now, Effects& fx) {
  Session& session = add_session(op, op.adoption->lease, sent, now);
  // Its program can't renew it before it has it.
  sessions_.renew_by_hand(session, false, now);
  Op& wait = go_on_with(op, OpKind::kAdopted, fx);
  wait.session = session.id;
  ++session.ops;
  wait.deadline = wait.adoption->usable_from;
  calls_.arm(wait);
}

void Core::on_usable(Op& op, Instant now, Effects& fx) {
  Session* session = sessions_.find(op.session);
  // Nobody listens for its loss yet: one that is over by now must not be handed out.
  if (session == nullptr || !session->alive || session->deadline <= now) {
    return conclude(op, Failure{Code::lease_lost, "the lease ended while it was adopted", {}}, fx);
  }
  sessions_.hand_out(*session, now);
  sessions_.renew_by_hand(*session, op.renew_by_hand, now);
  const locks::LeaseOpened& lease = op.adoption->lease;
  conclude(op,
           Opened{session->id, lease.lease, lease.secret, lease.ttl_ms, session->deadline,
                  session->certainty},
           fx);
}

}  // namespace holdfast::client
