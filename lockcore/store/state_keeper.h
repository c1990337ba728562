// The state database in use, the snapshot that others read of it, and the one that comes in to take
// its place. What the state thread does (writer_thread.h); tests do it without a thread.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "lockcore/store/snapshot_draft.h"
#include "lockcore/store/state_db.h"
#include "lockcore/store/writer_thread.h"

namespace holdfast::store {

class StateKeeper {
 public:
  // For how long nobody has read of a snapshot. Tests have a time of their own.
  using Clock = std::function<std::chrono::steady_clock::time_point()>;

  // `file` is the name of `state` in the directory, as log.db has it.
  StateKeeper(FileSystem& files, std::string dir, base::Incarnation incarnation, std::string file,
              std::unique_ptr<StateDb> state, Clock clock = std::chrono::steady_clock::now)
      : files_(files),
        dir_(std::move(dir)),
        incarnation_(incarnation),
        state_file_(std::move(file)),
        state_(std::move(state)),
        clock_(std::move(clock)) {
    begin_draft();
  }

  StateDb& state() { return *state_; }

  // As StateDb::read_snapshot(). Whoever begins shares the snapshot that others are being sent,
  // unless it is of a slot below `at_least`. Then it gets a newer one, and the others read on.
  base::SnapshotPart read(base::SnapshotId asked, uint64_t offset, size_t max_bytes,
                          base::Slot at_least = {});
  // Copies a long WAL back, unless a snapshot is being read and the WAL isn't too long; where room
  // is short it is sooner.
  void checkpoint_if_due(bool room_is_short = false);

  std::optional<uint64_t> write(const base::SnapshotPart& part);
  SnapshotChecked check(base::SnapshotId id, const WriterThreads::LoadRows& load);
  void switch_state();

 private:
  void begin_draft();

  FileSystem& files_;
  const std::string dir_;
  const base::Incarnation incarnation_;
  std::string state_file_;
  std::unique_ptr<StateDb> state_;
  const Clock clock_;
  std::chrono::steady_clock::time_point read_at_;  // a part of a snapshot, last
  struct Readers {
    uint64_t count = 0;  // that have begun the snapshot, and not reached its end
    std::chrono::steady_clock::time_point read_at;
  };
  std::map<base::SnapshotId, Readers> readers_;
  std::optional<SnapshotDraft> draft_;
  std::unique_ptr<StateDb> next_;  // checked, not yet named by log.db
};

}  // namespace holdfast::store
