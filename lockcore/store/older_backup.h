// Makes a backup for a client of an older release, which can't read state.db's current format (S5):
// a copy without what later feature levels added. Used by one thread, concurrently with the writer.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <variant>

#include "lockcore/base/error.h"
#include "lockcore/base/feature_level.h"
#include "lockcore/base/snapshot.h"
#include "lockcore/store/file_system.h"

namespace holdfast::store {

struct OlderBackupQuery {
  base::FeatureLevel level;  // the highest level that the client knows
  base::SnapshotId id = 0;   // 0: any copy that holds the state through `at_least`
  uint64_t offset = 0;
  size_t max_bytes = 0;
  base::Slot at_least;
};

class OlderBackup {
 public:
  explicit OlderBackup(FileSystem& files = FileSystem::real()) : files_(files) {}

  // Reads a part of the copy of `record`, the path of state.db. A part without an id means that the
  // copy is gone, or that state.db is behind `at_least`. If there are access rules or capacities
  // that the client doesn't know, the format isn't downgraded, because a restore would lose them.
  // Setting `stop` aborts the copying with an error.
  std::variant<base::SnapshotPart, base::Error> read(const std::string& record,
                                                     const OlderBackupQuery& query,
                                                     const std::atomic<bool>& stop);
  void drop() { copy_.reset(); }  // frees the copy's disk space

 private:
  void make_copy(const std::string& record, const OlderBackupQuery& query,
                 const std::atomic<bool>& stop);

  FileSystem& files_;
  std::unique_ptr<File> copy_;  // open, but unlinked
  base::FeatureLevel level_;
  base::SnapshotPart head_;  // without offset and bytes
};

}  // namespace holdfast::store
