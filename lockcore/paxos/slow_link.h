// Links on which one message takes longer than an election timeout.
//
// A row of 512 KiB takes four seconds at 1 Mbit/s, and every heartbeat waits behind it. Timers
// alone would take the peer for dead, and send the row again. Two signs tell a slow link from a
// dead one:
//
//  - A link keeps its order. If the peer answers a small question that was sent after a request,
//    the request's own answer is not stuck on the way. Only then is the request repeated.
//  - The driver reports bytes of a message that isn't complete yet. They count as a sign of life,
//    and a follower passes that sign back to its leader.
//
// Neither sign is a vote or confirms anything: safety doesn't depend on this file.
#pragma once

#include "lockcore/paxos/replica_state.h"

namespace holdfast::paxos::slow_link {

// True: the request or its answer was lost. To be called at every tick while the answer is missing.
bool is_lost(ReplicaState& s, Awaited& answer, base::NodeId from, Effects& fx);
void on_clock_reply(const ReplicaState& s, Peer& from, const ClockReply& message);

// More bytes of a long message have come from this peer.
void on_receiving(ReplicaState& s, Peer& from, Effects& fx);
// The leader's side: a long message is getting on between it and this peer.
void on_follower_busy(ReplicaState& s, Peer& follower);

}  // namespace holdfast::paxos::slow_link
