// Proposer: assigns values to slots in phase 2, and counts the votes (P3, P4, P12). One object
// serves one ballot. It sends nothing: that is Leader's job.
//
// A ballot belongs to one configuration, so nothing is proposed after a Reconfigure (P9). That
// entry is the *barrier*. handlers/reconfigure.h describes what happens when it is applied.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "lockcore/paxos/consensus/phase1.h"
#include "lockcore/paxos/log/log.h"
#include "lockcore/paxos/log/write_gate.h"
#include "lockcore/paxos/quorum.h"

namespace holdfast::paxos {

class Proposer {
 public:
  // `reported` holds the other voters' values from phase 1. This node's own values are in `log`.
  Proposer(const base::Ballot& ballot, const EntriesBySlot& reported, Log& log);

  // Proposes as many of phase 1's values as there is room for. Returns their size in bytes.
  size_t repropose();
  size_t reproposals_left() const { return reproposals_.size(); }
  bool can_propose() const;
  base::Slot propose(base::EntryKind kind, std::string value);

  bool has_unsent() const { return static_cast<bool>(turn_from_); }  // proposals of this turn
  base::Slot proposed_before_this_turn() const;
  // Call this after sending the turn's proposals. `write` stores the leader's own votes for them.
  void end_turn(base::WriteId write);
  struct Range {
    base::Slot first, last;
  };
  // Removes and returns the next slots for which the leader's own vote has become durable (P2).
  std::optional<Range> take_own_votes(const WriteGate& gate);
  // Returns true if this vote completed the slot's quorum.
  bool count_vote(base::Slot slot, size_t voter, const Electorate& electorate);

  // Returns this ballot's entries from `first` on, except those that are no longer in memory.
  std::vector<base::Entry> entries_from(base::Slot first) const;
  // The entries through `upto` that aren't chosen yet, and that this voter hasn't accepted.
  std::vector<base::Entry> unanswered(size_t voter, base::Slot upto, size_t max_bytes) const;

  base::Slot next_slot() const { return next_slot_; }
  base::Slot proposed_upto() const { return proposed_upto_; }
  base::Slot new_leader_slot() const { return new_leader_slot_; }  // 0: not proposed yet
  // Whether every proposal is chosen, and none of them is a Reconfigure.
  bool is_drained() const;
  void check_invariants(size_t own_index) const;

 private:
  struct OwnVotes {
    base::WriteId write;
    Range slots;
  };
  const base::Entry* choose_value(base::Slot slot, const EntriesBySlot& reported) const;
  bool has_room_for(base::Slot slot) const;
  void accept_own(base::Entry entry);

  Log& log_;
  base::Ballot ballot_;
  std::deque<base::Entry> reproposals_;  // not proposed yet; they end just below next_slot_
  base::Slot next_slot_;                 // of the next new value
  base::Slot proposed_upto_;             // < next_slot_
  base::Slot new_leader_slot_;
  base::Slot barrier_;              // the slot of a Reconfigure; 0: there is none
  base::Slot turn_from_;            // the first proposal of this turn; 0: there is none
  std::deque<OwnVotes> own_votes_;  // not durable yet
};

}  // namespace holdfast::paxos
