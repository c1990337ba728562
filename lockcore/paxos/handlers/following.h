// The handlers of messages from a leader or a candidate. Each checks the ballot, lets the Acceptor
// reply (P2), and learns which slots the message reports as chosen (P5).
#pragma once

#include "lockcore/paxos/handlers/replica_state.h"

namespace holdfast::paxos::following {

void on_prepare(ReplicaState& s, const Peer& from, const Prepare& message, Effects& fx);
void on_accept(ReplicaState& s, const Peer& from, Accept message, Effects& fx);
void on_heartbeat(ReplicaState& s, const Peer& from, const Heartbeat& message, Effects& fx);
void on_take_over(ReplicaState& s, const Peer& from, const TakeOver& message, Effects& fx);
void on_read_index_reply(ReplicaState& s, const Peer& from, const ReadIndexReply& message);
// More bytes of a large message have arrived (members/slow_link.h). If the sender is this node's
// leader or candidate, don't time out on it before `until`.
void on_receiving(ReplicaState& s, const Peer& from, base::Instant until, Effects& fx);

}  // namespace holdfast::paxos::following
