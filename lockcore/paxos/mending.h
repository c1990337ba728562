// Mending: a node that lost rows of its log, or its record, to damage (P11).
//
// A damaged row may have been this node's vote for what was chosen there, and nobody can say that
// it wasn't: that another node hasn't got the row proves nothing. So as long as a slot is in doubt
// this node neither promises nor accepts, and asks nobody to. It follows a leader, learns what is
// chosen, and asks whoever it is linked with for it, until every slot in doubt has a chosen value
// that is durable here. A slot above all that is chosen stays in doubt until the others have chosen
// something there.
//
// If state.db is lost, or older than the first row of the log, nothing is in doubt that this node
// promised. But its log says nothing about the slots that it trimmed, which were chosen: a promise
// without them would be taken for "nothing was accepted there". So it takes part again once a
// snapshot, or what others have of the log, leads up to its own.
//
// Two voters choose nothing without each other, so there a node with lost rows does vote. That is
// safe: the other voter accepted all that was chosen, and is the only candidate, so phase 1 needs
// none of the lost rows. The candidate says that its ballot has two voters (Prepare::of_pair): this
// node's own configuration may be an older or a newer one. And a vote in a ballot that isn't below
// the promise would have replaced the lost row anyway.
#pragma once

#include "lockcore/paxos/replica_state.h"

namespace holdfast::paxos::mending {

// At start. Puts the rows that were found into the log, or keeps them for place_rows().
void begin(ReplicaState& s, base::RecoveredLog& recovered);
// A row of log.db fails its checksum while this process runs. No vote is in doubt: what is in
// memory is whole.
void on_damaged(ReplicaState& s, base::Slot slot, Effects& fx);
// state.db is damaged, as was found while this process runs: it is to begin with an empty one.
bool may_lose_record(const ReplicaState& s);
// Once what is known chosen leads up to the rows that were found, they stand in the log.
void place_rows(ReplicaState& s);

// The record reaches up to the log: at most rows are lost.
bool has_record(const ReplicaState& s);
// This node is one of two voters, and votes although it has lost rows.
bool votes_in_pair(const ReplicaState& s);

// The leader's part: whoever lost a row above all that is chosen needs something chosen there, and
// in a cell that is idle nothing would be. How many slots to fill, as far as any node's log went.
uint64_t slots_to_fill(const ReplicaState& s);

// Whether this node's vote is to be had, for whoever counts nodes. Counter-example to counting
// those that answer: a newcomer that mends is made the second voter, and nobody is elected any
// more.
Presence presence(const ReplicaState& s, base::NodeId node, base::Instant now);

void on_tick(ReplicaState& s, base::Instant now);
void finish_turn(ReplicaState& s, Effects& fx);
base::Instant next_tick(const ReplicaState& s);

}  // namespace holdfast::paxos::mending
