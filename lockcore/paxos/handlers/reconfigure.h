// The handler of an applied membership change (P9).
//
// The configuration of a slot is the result of applying all slots below it. So:
//  - A ballot uses the configuration of the first slot that its proposer doesn't know to be chosen.
//    A node starts a ballot only when it knows that configuration (Membership::is_current).
//  - The ballot proposes nothing after a Reconfigure, not even old values (Proposer's barrier).
//  - When the Reconfigure is applied, the ballot ends. Its leader starts a new one in the new
//    configuration, without a probe, because it is itself the leader that the others follow.
// Consecutive configurations differ by at most one voter, so any two of their quorums overlap. Node
// (lockcore/node) proposes no larger change. Quorums of configurations further apart need not
// overlap, because a ballot has won a quorum's promises in each configuration between them.
//
// An acceptor needs no configuration, because the candidate or leader counts the votes. So a
// promoted node votes even before it learns of its promotion. A removed node that is unaware of its
// removal is neither counted nor admitted.
#pragma once

#include "lockcore/paxos/handlers/replica_state.h"

namespace holdfast::paxos::reconfigure {

// See Replica::on_reconfigured().
void on_applied(ReplicaState& s, base::Slot slot, const base::Config& config, Effects& fx);

}  // namespace holdfast::paxos::reconfigure
