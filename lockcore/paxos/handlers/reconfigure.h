// The handler of an applied membership change (P9).
//
// The configuration of a slot is the result of applying all slots below it. So:
//  - A ballot has the configuration of the first slot that its proposer doesn't know to be chosen.
//    A node starts a ballot only when it knows that configuration (Membership::is_current).
//  - The ballot proposes nothing after a Reconfigure, not even old values (Proposer's barrier).
//  - When the Reconfigure is applied, the ballot ends. Its leader starts a new one in the new
//    configuration. It needs no probe, because it is the leader that the others hear.
// Two consecutive configurations differ by one voter, so any two of their quorums overlap. The node
// (lockcore/node) proposes no other change. Quorums of configurations that are further apart need
// not overlap: between them, some ballot got the promises of a quorum of each.
//
// An acceptor needs no configuration, because the node that asks counts the votes. A promoted node
// votes before it knows of its promotion. A removed node that doesn't know yet is neither counted
// nor admitted.
#pragma once

#include "lockcore/paxos/handlers/replica_state.h"

namespace holdfast::paxos::reconfigure {

// See Replica::on_reconfigured().
void on_applied(ReplicaState& s, base::Slot slot, const base::Config& config, Effects& fx);

}  // namespace holdfast::paxos::reconfigure
