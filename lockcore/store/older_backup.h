// A backup for a client of an older release, which can't read the record's own format (S5): a copy
// of state.db without what later feature levels added. Used by one thread, beside the writer.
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
  base::FeatureLevel level;  // that the client knows
  base::SnapshotId id = 0;   // 0: of a copy that holds the state through `at_least`
  uint64_t offset = 0;
  size_t max_bytes = 0;
  base::Slot at_least;
};

class OlderBackup {
 public:
  explicit OlderBackup(FileSystem& files = FileSystem::real()) : files_(files) {}

  // A part without an id: that copy is gone, or the record is behind. `record` is the path of the
  // state database. One with rules or capacities that the client doesn't know keeps its format,
  // since a restore would lose them. Copying ends with an error once `stop` is set.
  std::variant<base::SnapshotPart, base::Error> read(const std::string& record,
                                                     const OlderBackupQuery& query,
                                                     const std::atomic<bool>& stop);
  void drop() { copy_.reset(); }  // gives its room on the disk back

 private:
  void make_copy(const std::string& record, const OlderBackupQuery& query,
                 const std::atomic<bool>& stop);

  FileSystem& files_;
  std::unique_ptr<File> copy_;  // open, and without a name
  base::FeatureLevel level_;
  base::SnapshotPart head_;  // without offset and bytes
};

}  // namespace holdfast::store
