// The handlers that bring a node up to date, in any role: fetched entries, snapshots (P6) and the
// repair of corrupt data (P11). They also trim the log (S3).
#pragma once

#include <string>

#include "lockcore/paxos/handlers/replica_state.h"

namespace holdfast::paxos::learning {

void on_fetch_reply(ReplicaState& s, const Peer& from, FetchReply message, Effects& fx);
void on_snapshot_fetch(ReplicaState& s, const Peer& from, const SnapshotFetch& message,
                       Effects& fx);
void on_snapshot_reply(ReplicaState& s, const Peer& from, SnapshotReply message, Effects& fx);
// See Replica::install_snapshot().
bool install_snapshot(ReplicaState& s, base::SnapshotId id, const std::string& state_file);
void on_log_damaged(ReplicaState& s, base::Slot slot, Effects& fx);

void on_written(ReplicaState& s, Effects& fx);
void on_tick(ReplicaState& s, Effects& fx);
void finish_turn(ReplicaState& s, Effects& fx);
// Call this last in a turn, so that the turn's write, if there is one, also deletes the old rows.
void trim_log(ReplicaState& s);
base::Instant next_tick(const ReplicaState& s);

}  // namespace holdfast::paxos::learning
