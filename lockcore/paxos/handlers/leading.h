// The leader's handlers that need more than the Leader object: heartbeat replies, stepping down,
// and handing over.
#pragma once

#include <optional>

#include "lockcore/base/error.h"
#include "lockcore/paxos/handlers/replica_state.h"

namespace holdfast::paxos::leading {

void on_heartbeat_reply(ReplicaState& s, Peer& from, const HeartbeatReply& message);
// Steps down if the leader has lost its quorum, or if one does better without its disk. Otherwise
// sends what is due.
void on_tick(ReplicaState& s, Effects& fx);

Successors successors(const ReplicaState& s);
// Starts a transfer to this voter, or to the best one if `to` is 0. Returns why it can't.
std::optional<base::Error> hand_over(ReplicaState& s, base::NodeId to, Effects& fx);
// Hands over if this node's clock is odd or its disk is full, and ends a transfer that has failed.
void tend_transfer(ReplicaState& s, Effects& fx);

}  // namespace holdfast::paxos::leading
