// The destination of `snapshot save`. The backup is written to a temporary *draft* file. Once it is
// complete and verified, the draft is renamed to the target, or copied to a pipe or device.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "bindings/cli/backup/scratch.h"
#include "bindings/cli/process/unique_fd.h"
#include "lockcore/store/new_cell.h"

namespace holdfast::cli {

class BackupFile {
 public:
  // "-" is the standard output. Symbolic links are followed.
  explicit BackupFile(const std::string& path);
  ~BackupFile();

  // If this is true, nothing else may be printed to the standard output.
  bool is_standard_output() const { return is_standard_output_; }
  // Throws if a backup of this size would leave the file system low on space, as a node defines it.
  void require_room(uint64_t size) const;
  void write(uint64_t offset, std::string bytes);
  // Call this after the last write. Verifies and delivers the backup. May also throw StoreError.
  store::BackupInfo finish(uint64_t size);

 private:
  void open_stream();
  void open_draft(const std::string& stem);

  std::string path_;
  bool is_standard_output_ = false;
  UniqueFd stream_;  // not open if `path_` is a regular file
  std::optional<Scratch> scratch_;
  std::string draft_;  // its path; empty once it is renamed or removed
  UniqueFd fd_;
};

}  // namespace holdfast::cli
