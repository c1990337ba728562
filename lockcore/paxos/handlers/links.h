// The handlers of links: hellos (P10), restarted and lost peers, slow links, and the ClockQuery
// that all peers exchange.
#pragma once

#include <optional>

#include "lockcore/paxos/handlers/replica_state.h"

namespace holdfast::paxos::links {

std::optional<Refusal> on_hello(ReplicaState& s, const Hello& hello, Effects& fx);
void on_cell_ahead(ReplicaState& s, base::NodeId member, const Hello& hello, Effects& fx);
void on_peer_lost(ReplicaState& s, Peer& peer, Effects& fx);
void on_receiving(ReplicaState& s, Peer& from, Effects& fx);

void on_clock_query(const ReplicaState& s, const Peer& from, const ClockQuery& message,
                    Effects& fx);
void on_clock_reply(ReplicaState& s, Peer& from, const ClockReply& message);
void on_tick(ReplicaState& s, Effects& fx);

}  // namespace holdfast::paxos::links
