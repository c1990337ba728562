#include "lockcore/paxos/consensus/proposer.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/lowered_limits.h"
#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

Proposer::Proposer(const base::Ballot& ballot, const EntriesBySlot& reported, Log& log)
    : log_(log), ballot_(ballot), proposed_upto_(log.chosen_upto()) {
  static const auto kNoValue = std::make_shared<const std::string>();
  base::Slot last = std::max(log.last(), log.chosen_upto());
  if (HF_MUTANT(own_tail_forgotten)) last = log.chosen_upto();
  if (!reported.empty()) last = std::max(last, reported.rbegin()->first);
  for (base::Slot slot = log.chosen_upto().next(); slot <= last; slot = slot.next()) {
    // P3: if the quorum accepted nothing at a slot, nothing is chosen there. A no-op fills the gap.
    base::Entry entry{slot, ballot, base::EntryKind::kNoOp, kNoValue};
    if (const base::Entry* value = choose_value(slot, reported)) {
      entry.kind = value->kind;
      entry.value = value->value;
    }
    // P9: the voters for later slots are unknown until the Reconfigure is applied, so stop here.
    // Phase 1 of the next ballot examines those slots again.
    if (entry.kind == base::EntryKind::kReconfigure && !HF_MUTANT(reproposes_behind_change)) {
      barrier_ = last = slot;
    }
    reproposals_.push_back(std::move(entry));
  }
  next_slot_ = last.next();
}

// P3: the value with the highest ballot, among the other voters' answers and this node's own row.
const base::Entry* Proposer::choose_value(base::Slot slot, const EntriesBySlot& reported) const {
  const auto place = reported.find(slot);
  const bool is_reported = place != reported.end() && !HF_MUTANT(no_op_over_value);
  const Row* row = HF_MUTANT(own_rows_forgotten) ? nullptr : log_.find(slot);
  if (row == nullptr) return is_reported ? &place->second : nullptr;
  if (!is_reported) return &row->entry;
  const base::Ballot& theirs = place->second.ballot;
  const base::Ballot& ours = row->entry.ballot;
  const bool ours_wins = HF_MUTANT(rounds_without_node) ? theirs.round < ours.round : theirs < ours;
  return ours_wins != HF_MUTANT(lowest_ballot_wins) ? &row->entry : &place->second;
}

bool Proposer::has_room_for(base::Slot slot) const {
  const uint64_t in_flight =
      proposed_upto_.value - std::min(proposed_upto_, log_.chosen_upto()).value;
  return in_flight < base::limits.slots_in_flight && slot <= log_.window_end() &&
         !log_.writer_is_full(true);
}

// The leader accepts its own proposal in this turn's write. Its vote counts once that is durable.
void Proposer::accept_own(base::Entry entry) {
  HF_ASSERT(entry.ballot == ballot_);
  HF_ASSERT(entry.slot > proposed_upto_);
  proposed_upto_ = entry.slot;
  if (!turn_from_) turn_from_ = entry.slot;
  log_.put(std::move(entry));
}

// After a restart there may be thousands of values, so they are proposed a window at a time.
size_t Proposer::repropose() {
  size_t bytes = 0;
  for (; !reproposals_.empty(); reproposals_.pop_front()) {
    base::Entry& entry = reproposals_.front();
    if (entry.slot <= log_.chosen_upto()) continue;  // it was fetched in the meantime
    if (!has_room_for(entry.slot)) break;
    bytes += entry.bytes();
    accept_own(std::move(entry));
  }
  return bytes;
}

bool Proposer::can_propose() const {
  if (barrier_ && !HF_MUTANT(proposes_behind_change)) return false;  // P9
  return reproposals_.empty() && has_room_for(next_slot_);
}

base::Slot Proposer::propose(base::EntryKind kind, std::string value) {
  HF_ASSERT(can_propose());
  // P3, P13: a ballot's first new value is its NewLeader, so all its decisions follow that entry.
  HF_ASSERT(new_leader_slot_ || kind == base::EntryKind::kNewLeader);
  const base::Slot slot = std::exchange(next_slot_, next_slot_.next());
  if (kind == base::EntryKind::kReconfigure) barrier_ = slot;
  if (!new_leader_slot_) new_leader_slot_ = slot;
  accept_own({slot, ballot_, kind, std::make_shared<const std::string>(std::move(value))});
  return slot;
}

base::Slot Proposer::proposed_before_this_turn() const {
  return turn_from_ ? base::Slot{turn_from_.value - 1} : proposed_upto_;
}

void Proposer::end_turn(base::WriteId write) {
  own_votes_.push_back({write, {turn_from_, proposed_upto_}});
  turn_from_ = {};
}

std::optional<Proposer::Range> Proposer::take_own_votes(const WriteGate& gate) {
  if (own_votes_.empty()) return std::nullopt;
  const OwnVotes oldest = own_votes_.front();
  if (!gate.is_durable(oldest.write) && !HF_MUTANT(own_vote_before_durable)) return std::nullopt;
  own_votes_.pop_front();
  return oldest.slots;
}

bool Proposer::count_vote(base::Slot slot, size_t voter, const Electorate& electorate) {
  if (slot <= log_.chosen_upto()) return false;
  // P4: only votes of the same ballot form a quorum, so ignore the vote if the row has another.
  const Row* row = log_.find(slot);
  return row != nullptr && row->entry.ballot == ballot_ && log_.add_vote(slot, voter, electorate);
}

std::vector<base::Entry> Proposer::entries_from(base::Slot first) const {
  std::vector<base::Entry> entries;
  for (base::Slot slot = std::max(first, log_.first_in_memory()); slot <= proposed_upto_;
       slot = slot.next()) {
    const Row* row = log_.find(slot);
    if (row != nullptr && row->entry.ballot == ballot_) entries.push_back(row->entry);
  }
  return entries;
}

std::vector<base::Entry> Proposer::unanswered(size_t voter, base::Slot upto,
                                              size_t max_bytes) const {
  std::vector<base::Entry> entries;
  size_t bytes = 0;
  for (base::Slot slot = log_.chosen_upto().next(); slot <= upto && bytes < max_bytes;
       slot = slot.next()) {
    const Row* row = log_.find(slot);
    HF_ASSERT(row != nullptr);
    if (row->entry.ballot != ballot_ || row->votes.has(voter)) continue;
    bytes += row->entry.bytes();
    entries.push_back(row->entry);
  }
  return entries;
}

bool Proposer::is_drained() const {
  return reproposals_.empty() && log_.chosen_upto() >= proposed_upto_ && !barrier_;
}

void Proposer::check_invariants(size_t own_index) const {
  HF_ASSERT(log_.chosen_upto() < next_slot_);
  HF_ASSERT(proposed_upto_ < next_slot_);
  HF_ASSERT(reproposals_.empty() || reproposals_.back().slot.next() == next_slot_);
  HF_ASSERT(!barrier_ || barrier_.next() == next_slot_);  // P9
  for (base::Slot slot = log_.chosen_upto().next(); slot <= proposed_upto_; slot = slot.next()) {
    const Row* row = log_.find(slot);
    HF_ASSERT(row != nullptr);
    HF_ASSERT(row->entry.ballot == ballot_);
    HF_ASSERT(!row->votes.has(own_index) || log_.is_durable(*row));  // P2
  }
}

}  // namespace holdfast::paxos
