#include "lockcore/paxos/log/log.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/lowered_limits.h"
#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

bool same_value(const base::Entry& a, const base::Entry& b) {
  return a.kind == b.kind && (a.value == b.value || *a.value == *b.value);
}

Log::Log(const Options& options, const base::RecoveredLog& recovered, base::Slot recorded,
         WriteGate& gate)
    : gate_(gate),
      cache_bytes_(options.log_cache_bytes),
      window_(recorded.next()),
      first_retained_(recovered.first_retained),
      chosen_upto_(recorded),
      handed_upto_(recorded),
      durable_upto_(recorded),
      applied_(recorded),
      recorded_(recorded),
      // LogSizes' pieces must be small relative to the retained log, even with a test's low limits.
      sizes_(recovered.pieces,
             std::clamp<uint64_t>(options.log_slots / 8, 1, base::kLogPieceSlots)),
      counted_upto_(recorded) {
  if (first_retained_ > recorded.next() && !HF_MUTANT(votes_without_record)) {
    gap_upto_ = {first_retained_.value - 1};
  }
  // S2: a row above the recorded slot counts only as accepted, until it is known to be chosen.
  for (const base::Entry& entry : recovered.entries) {
    if (entry.slot > recorded) above_gap_.push_back(entry);
  }
  HF_ASSERT(above_gap_.empty() || above_gap_.front().slot >= first_retained_);
  place_rows_above_gap();
  while (chosen_upto_ < recovered.chosen_upto ||
         (HF_MUTANT(recovered_counts_as_chosen) && find(chosen_upto_.next()) != nullptr)) {
    Row* row = window_.find(chosen_upto_.next());
    HF_ASSERT(row != nullptr);
    row->chosen = true;
    chosen_upto_ = durable_upto_ = chosen_upto_.next();
  }
}

// If there is a gap between state.db and the log (P11), the log's rows stay out of the in-memory
// window until the gap is closed. The window may be too small to span the gap, and nothing needs
// those rows before then.
void Log::place_rows_above_gap() {
  if (above_gap_.empty() || chosen_upto_ < gap_upto_) return;
  for (base::Entry& entry : std::exchange(above_gap_, {})) {
    if (entry.slot > chosen_upto_) window_.put(std::move(entry), {});
  }
}

base::Slot Log::window_end() const {
  // Bound the window by the durable slot as well as the applied one. A node whose disk stalls still
  // applies slots that other nodes have made durable, so its pending writes could grow without
  // limit.
  return base::Slot{std::min(applied_, durable_upto_).value + base::limits.unapplied_slots};
}

bool Log::writer_is_full(bool leads) const {
  return gate_.bytes() >= (leads ? 2 : 4) * base::limits.bytes_in_flight;
}

void Log::put(base::Entry entry) {
  const base::WriteId write = gate_.add(entry);
  window_.put(std::move(entry), write);
}

bool Log::rewrite(base::Slot slot) {
  const Row* row = find(slot);
  const auto waiting = std::ranges::find(above_gap_, slot, &base::Entry::slot);
  if (row == nullptr && waiting == above_gap_.end()) return false;
  gate_.add(row != nullptr ? row->entry : *waiting);
  return true;
}

bool Log::add_vote(base::Slot slot, size_t voter, const Electorate& electorate) {
  Row* row = window_.find(slot);
  HF_ASSERT(row != nullptr);
  row->votes.add(voter);
  if (row->chosen || !electorate.is_quorum(row->votes)) return false;
  row->chosen = true;
  return true;
}

void Log::advance_chosen() {
  for (const Row* row = find(chosen_upto_.next()); row != nullptr && row->chosen;
       row = find(chosen_upto_.next())) {
    chosen_upto_ = chosen_upto_.next();
  }
  place_rows_above_gap();
  advance_durable();
}

// P5: the leader's claim covers only the rows that this node accepted in the leader's ballot.
// Counter-example: C accepted x at slot 5 in ballot 1. A and B chose y there in ballot 2. The first
// message that C gets in ballot 2 says "chosen through 5". C would apply x.
void Log::take_chosen(const base::Ballot& ballot, base::Slot upto) {
  while (chosen_upto_ < upto) {
    Row* row = window_.find(chosen_upto_.next());
    if (row == nullptr) break;
    if (!row->chosen && row->entry.ballot != ballot && !HF_MUTANT(chosen_over_older_ballot)) break;
    row->chosen = true;
    chosen_upto_ = chosen_upto_.next();
  }
  advance_chosen();
}

bool Log::learn(base::Entry entry) {
  const base::Slot slot = entry.slot;
  HF_ASSERT(slot == chosen_upto_.next());
  const Row* row = find(slot);
  // The fetched entry's ballot is at or above the one that chose the value. An existing row with at
  // least that ballot is kept, and must have the same value.
  const bool row_stays = row != nullptr && row->entry.ballot >= entry.ballot;
  if (row != nullptr && (row_stays || row->chosen) && !same_value(row->entry, entry)) return false;
  if (!row_stays) put(std::move(entry));
  window_.find(slot)->chosen = true;
  advance_chosen();
  return true;
}

std::optional<base::Entry> Log::next_chosen() {
  if (handed_upto_ >= chosen_upto_) return std::nullopt;
  handed_upto_ = handed_upto_.next();
  const Row* row = find(handed_upto_);
  HF_ASSERT(row != nullptr);
  HF_ASSERT(row->chosen);
  return row->entry;
}

void Log::set_progress(base::Slot applied, base::Slot recorded) {
  HF_ASSERT(applied >= applied_);
  HF_ASSERT(applied <= handed_upto_);
  HF_ASSERT(recorded >= recorded_);
  HF_ASSERT(recorded <= std::min(applied, durable_upto_));  // S1
  applied_ = applied;
  recorded_ = recorded;
  // Only a durable row may be dropped from memory: a later Fetch reads it from log.db.
  const base::Slot done = std::min(applied_, durable_upto_);
  while (counted_upto_ < done) {
    counted_upto_ = counted_upto_.next();
    const Row* row = find(counted_upto_);
    HF_ASSERT(row != nullptr);
    // Rows that were fetched to close the gap are below first_retained_, so log.db lacks them.
    if (counted_upto_ >= first_retained_) sizes_.add(counted_upto_, row->entry.bytes());
  }
  window_.cache_through(done, cache_bytes_);
}

// Only chosen slots count. A row that is durable but not chosen may still be overwritten with
// another value, and state.db must not get ahead of log.db (S1).
void Log::advance_durable() {
  while (durable_upto_ < chosen_upto_) {
    const Row* row = find(durable_upto_.next());
    HF_ASSERT(row != nullptr);
    if (!is_durable(*row)) return;
    durable_upto_ = durable_upto_.next();
  }
}

void Log::trim_below(base::Slot first) {
  if (first <= first_retained_) return;
  first_retained_ = first;
  sizes_.forget_below(first);
  gate_.open().first_retained = first;
}

base::WriteId Log::begin_install(base::Slot slot, const std::string& state_file) {
  base::LogWrite& write = gate_.open();
  write.state_file = state_file;
  // P11: a node that is repairing its state may already have trimmed beyond this snapshot.
  first_retained_ = std::max(first_retained_, slot.next());
  if (!HF_MUTANT(install_keeps_rows)) write.first_retained = first_retained_;
  return write.id;
}

void Log::finish_install(base::Slot slot) {
  HF_ASSERT(handed_upto_ == applied_);
  HF_ASSERT(applied_ < slot);
  window_.drop_through(HF_MUTANT(install_forgets_rows) ? last() : slot);
  chosen_upto_ = std::max(chosen_upto_, slot);
  durable_upto_ = std::max(durable_upto_, slot);
  handed_upto_ = applied_ = recorded_ = counted_upto_ = slot;
  sizes_.clear();
  advance_chosen();
}

void Log::check_invariants(const base::Ballot& promised, uint64_t highest_round) const {
  HF_ASSERT(counted_upto_ <= std::min(applied_, durable_upto_));
  HF_ASSERT(recorded_ <= applied_);
  HF_ASSERT(recorded_ <= durable_upto_);
  HF_ASSERT(applied_ <= handed_upto_);
  HF_ASSERT(handed_upto_ <= chosen_upto_);
  HF_ASSERT(durable_upto_ <= chosen_upto_);
  HF_ASSERT(window_.first() <= applied_.next());
  HF_ASSERT(window_.first() <= durable_upto_.next());
  HF_ASSERT(window_.last() >= chosen_upto_);
  check_rows(promised, highest_round);
  HF_ASSERT(window_.cached_bytes() <= cache_bytes_);
  HF_ASSERT(window_.cached_upto() <= std::min(applied_, durable_upto_));
  HF_ASSERT(find(chosen_upto_.next()) == nullptr || !find(chosen_upto_.next())->chosen);
  HF_ASSERT(above_gap_.empty() || chosen_upto_ < gap_upto_);
  HF_ASSERT(chosen_upto_ >= checked_chosen_);
  HF_ASSERT(handed_upto_ >= checked_handed_);
  HF_ASSERT(durable_upto_ >= checked_durable_);
  checked_chosen_ = chosen_upto_;
  checked_handed_ = handed_upto_;
  checked_durable_ = durable_upto_;
}

void Log::check_rows(const base::Ballot& promised, uint64_t highest_round) const {
  // Most rows are cached rows, which never change. They are checked only occasionally, so that a
  // long log doesn't slow down every check.
  constexpr uint64_t kNowAndThen = 256;
  const bool is_full = checks_until_full_ == 0;
  checks_until_full_ = is_full ? std::max(kNowAndThen, last().value - window_.first().value)
                               : checks_until_full_ - 1;
  const base::Slot first =
      is_full ? window_.first() : std::max(window_.first(), window_.cached_upto().next());
  size_t cached = 0;
  for (base::Slot slot = first; slot <= last(); slot = slot.next()) {
    const Row* row = find(slot);
    if (slot <= chosen_upto_) {
      HF_ASSERT(row != nullptr);
      HF_ASSERT(row->chosen);
    }
    if (row == nullptr) continue;
    HF_ASSERT(row->entry.slot == slot);
    HF_ASSERT(row->entry.ballot.round <= highest_round);
    HF_ASSERT(row->write <= gate_.last());
    // P2: this process promised every ballot that it accepted. A fetched row needs no promise.
    if (row->write && !row->chosen) HF_ASSERT(row->entry.ballot <= promised);
    if (slot <= window_.cached_upto()) cached += row->entry.bytes();
  }
  HF_ASSERT(!is_full || cached == window_.cached_bytes());
}

}  // namespace holdfast::paxos
