// The leader's handlers that need more than the Leader object: heartbeat replies, stepping down,
// and handing over.
#pragma once

#include <optional>

#include "lockcore/base/error.h"
#include "lockcore/paxos/handlers/replica_state.h"

namespace holdfast::paxos::leading {

void on_heartbeat_reply(ReplicaState& s, Peer& from, const HeartbeatReply& message);
// Gives up leadership if the quorum is lost (P14), or if this node's disk hangs and a quorum of
// other voters writes faster (L4). Otherwise sends the messages that are due.
void on_tick(ReplicaState& s, Effects& fx);

Successors successors(const ReplicaState& s);
// Starts a transfer to `to`, or to the best voter if `to` is 0. Returns an error if it can't.
std::optional<base::Error> hand_over(ReplicaState& s, base::NodeId to, Effects& fx);
// Hands over if this node's clock rate is wrong or its disk is nearly full. Abandons a transfer
// that has timed out.
void tend_transfer(ReplicaState& s, Effects& fx);

}  // namespace holdfast::paxos::leading
