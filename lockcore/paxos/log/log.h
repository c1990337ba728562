// Log: this node's copy of the replicated log, and how far it is chosen, durable and applied.
//
//   recorded <= applied <= handed out <= chosen_upto,  and  recorded <= durable_upto <= chosen_upto
//
// A chosen row's ballot is never lower than the ballot that chose its value. The node either
// accepted the row in a ballot whose leader reported it chosen (P5), or fetched it, with its
// ballot, from a node that knew it to be chosen. The choosing ballot and all later ones propose the
// same value, so of two such rows it is always safe to keep the one with the higher ballot.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lockcore/base/log_row.h"
#include "lockcore/paxos/log/log_sizes.h"
#include "lockcore/paxos/log/log_window.h"
#include "lockcore/paxos/log/write_gate.h"
#include "lockcore/paxos/options.h"
#include "lockcore/paxos/quorum.h"

namespace holdfast::paxos {

bool same_value(const base::Entry& a, const base::Entry& b);

class Log {
 public:
  // state.db holds the slots through `recorded`. Every change of a row goes through `gate`.
  Log(const Options& options, const base::RecoveredLog& recovered, base::Slot recorded,
      WriteGate& gate);

  // -- rows
  // nullptr: the slot is empty, or its row isn't in memory.
  const Row* find(base::Slot slot) const { return window_.find(slot); }
  base::Slot first_in_memory() const { return window_.first(); }
  base::Slot last() const { return window_.last(); }
  bool is_durable(const Row& row) const { return gate_.is_durable(row.write); }
  // The highest slot that the log accepts now. A later entry is dropped, and must be sent again.
  base::Slot window_end() const;
  // Whether the log writer is too far behind to take more rows. A dropped entry must be sent again.
  bool writer_is_full(bool leads) const;
  // Stores an accepted entry, in memory and in this turn's write.
  void put(base::Entry entry);
  // Writes the slot's row to log.db again. Returns false if the row isn't in memory.
  bool rewrite(base::Slot slot);

  // -- the three ways to learn that a slot is chosen
  // The leader counts a vote (P4). Returns true if it chose the slot. Then call advance_chosen().
  bool add_vote(base::Slot slot, size_t voter, const Electorate& electorate);
  void advance_chosen();
  // A follower hears "chosen through `upto`" from the leader of `ballot` (P5).
  void take_chosen(const base::Ballot& ballot, base::Slot upto);
  // Any node stores the fetched entry that follows chosen_upto(). Returns false if the log holds a
  // different value that must also be the chosen one, which means that the logs have diverged.
  [[nodiscard]] bool learn(base::Entry entry);

  // -- progress
  base::Slot chosen_upto() const { return chosen_upto_; }
  base::Slot handed_upto() const { return handed_upto_; }  // the last slot from next_chosen()
  base::Slot durable_upto() const { return durable_upto_; }
  base::Slot applied() const { return applied_; }
  base::Slot recorded() const { return recorded_; }  // state.db durably holds the effect
  std::optional<base::Entry> next_chosen();
  void set_progress(base::Slot applied, base::Slot recorded);
  // Call this when the gate has finished a write.
  void advance_durable();

  // -- trimming and snapshots
  base::Slot first_retained() const { return first_retained_; }
  // P11: the last trimmed slot, if state.db didn't reach it at startup. 0: there was no gap between
  // state.db and the log.
  base::Slot gap_upto() const { return gap_upto_; }
  const LogSizes& sizes() const { return sizes_; }
  // Deletes the rows below `first` with this turn's write, if there are any.
  void trim_below(base::Slot first);
  // S4: one write makes `state_file`, a snapshot of `slot`, the current state, and deletes the rows
  // through that slot. Call finish_install() when the write is durable.
  base::WriteId begin_install(base::Slot slot, const std::string& state_file);
  void finish_install(base::Slot slot);

  void check_invariants(const base::Ballot& promised, uint64_t highest_round) const;

 private:
  void place_rows_above_gap();
  void check_rows(const base::Ballot& promised, uint64_t highest_round) const;

  WriteGate& gate_;
  size_t cache_bytes_;
  LogWindow window_;
  base::Slot first_retained_;
  base::Slot chosen_upto_, handed_upto_, durable_upto_, applied_, recorded_;
  base::Slot gap_upto_;
  std::vector<base::Entry> above_gap_;  // read at startup; empty once chosen_upto_ >= gap_upto_
  LogSizes sizes_;                      // of the rows through counted_upto_
  base::Slot counted_upto_;             // <= min(applied_, durable_upto_)

  // The values at the last check_invariants(). They may only grow.
  mutable base::Slot checked_chosen_, checked_handed_, checked_durable_;
  mutable uint64_t checks_until_full_ = 0;
};

}  // namespace holdfast::paxos
