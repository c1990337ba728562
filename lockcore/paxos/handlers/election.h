// The handlers of an election: when a node probes (P7), starts phase 1 (P1), and leads (P3, P6).
#pragma once

#include "lockcore/paxos/handlers/replica_state.h"

namespace holdfast::paxos::election {

void on_probe(ReplicaState& s, const Peer& from, const Probe& message, Effects& fx);
void on_probe_reply(ReplicaState& s, const Peer& from, const ProbeReply& message, Effects& fx);
void on_promise(ReplicaState& s, Peer& from, const Promise& message, Effects& fx);
// The voter is still writing its promise of this ballot.
void on_promise_pending(ReplicaState& s, const Peer& from, const base::Ballot& ballot);
void on_reject(ReplicaState& s, const Reject& message, Effects& fx);

// Starts phase 1 without a probe, if a leader has handed over to this node and it can lead.
void start_from_handover(ReplicaState& s, Effects& fx);
// The node has learned more chosen slots, which a candidate may have been waiting for.
void on_caught_up(ReplicaState& s, Effects& fx);

void on_written(ReplicaState& s, Effects& fx);
void on_tick(ReplicaState& s, Effects& fx);
base::Instant next_tick(const ReplicaState& s);

}  // namespace holdfast::paxos::election
