#include "lockcore/store/state_keeper.h"

#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/limits.h"
#include "lockcore/store/data_dir.h"

namespace holdfast::store {
namespace {

// Nobody waits for state.db, so only its size matters.
constexpr uint64_t kCheckpointBytes = 4 * 1024 * 1024;
// A snapshot of which nobody reads for so long is given up once a checkpoint is due.
constexpr auto kSnapshotIdle = std::chrono::seconds(10);

}  // namespace

// A snapshot that comes in takes the other name.
void StateKeeper::begin_draft() {
  draft_.emplace(files_, dir_, other_state_file(state_file_));
}

base::SnapshotPart StateKeeper::read(base::SnapshotId asked, uint64_t offset, size_t max_bytes,
                                     base::Slot at_least) {
  const auto now = clock_();
  std::erase_if(readers_, [now](const auto& each) {
    return each.second.count == 0 || now - each.second.read_at >= kSnapshotIdle;
  });
  bool anew = asked == 0 && (now - read_at_ >= kSnapshotIdle || state_->snapshot_slot() < at_least);
  if (anew && !readers_.empty() && state_->gives_snapshot()) {
    // A checkpoint would make the other readers begin again: a lagging node, with every backup.
    state_->add_snapshot();
    anew = false;
  }
  base::SnapshotPart part = state_->read_snapshot(asked, offset, max_bytes, anew);
  if (part.id == 0) return part;
  Readers& readers = readers_[part.id];
  readers.read_at = read_at_ = now;
  if (offset == 0 || readers.count == 0) ++readers.count;
  if (part.is_last()) --readers.count;
  return part;
}

void StateKeeper::checkpoint_if_due(bool room_is_short) {
  if (state_->wal_bytes() < kCheckpointBytes) return;
  const bool is_read = state_->gives_snapshot() && clock_() - read_at_ < kSnapshotIdle;
  if (is_read && !room_is_short && state_->wal_bytes() < base::kMaxSnapshotWalBytes) return;
  state_->checkpoint();
}

std::optional<uint64_t> StateKeeper::write(const base::SnapshotPart& part) {
  if (part.offset == 0 && next_) {  // it came too late, and was never named
    next_.reset();
    remove_old_state_files(files_, dir_, state_file_);
  }
  return draft_->write(part);
}

SnapshotChecked StateKeeper::check(base::SnapshotId id, const WriterThreads::LoadRows& load) {
  SnapshotChecked checked{id, {}, {}};
  try {
    SnapshotDraft::Finished finished = draft_->finish(id, incarnation_);
    if (auto contradiction = load(std::move(finished.rows))) {
      checked.refused = "it is inconsistent: " + *contradiction;
      finished.state.reset();
      remove_old_state_files(files_, dir_, state_file_);
      return checked;
    }
    next_ = std::move(finished.state);
    checked.file = other_state_file(state_file_);
  } catch (const StoreError& error) {
    // Damage is the snapshot's; what the disk did is this node's end (P11).
    const bool is_of_snapshot =
        error.kind == StoreError::Kind::kDamaged || error.kind == StoreError::Kind::kForeign;
    if (!is_of_snapshot) throw;
    checked.refused = error.what();
  }
  return checked;
}

void StateKeeper::switch_state() {
  HF_ASSERT(next_ != nullptr);
  state_ = std::move(next_);
  const std::string former = std::exchange(state_file_, other_state_file(state_file_));
  remove_old_state_files(files_, dir_, state_file_);
  // An older release may have named it by its slot.
  remove_database(files_, dir_ + "/" + former);
  begin_draft();
}

}  // namespace holdfast::store
