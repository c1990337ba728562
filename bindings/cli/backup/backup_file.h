// Where `snapshot save` writes. The backup goes into a draft, and leaves it only when it is whole
// and checked: a file is then replaced by the draft, and a pipe or a device gets its bytes.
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
  // "-" is the standard output. Links are followed.
  explicit BackupFile(const std::string& path);
  ~BackupFile();

  // Nothing else may be printed there then.
  bool is_standard_output() const { return is_standard_output_; }
  // Throws if a backup of this size would leave the file's file system low, by a node's rule.
  void require_room(uint64_t size) const;
  void write(uint64_t offset, std::string bytes);
  // All of it is there: looks at every page and row, and delivers it. Throws StoreError too.
  store::BackupInfo finish(uint64_t size);

 private:
  void open_stream();
  void open_draft(const std::string& stem);

  std::string path_;
  bool is_standard_output_ = false;
  UniqueFd stream_;  // none: `path_` is a file
  std::optional<Scratch> scratch_;
  std::string draft_;  // empty once it is gone
  UniqueFd fd_;
};

}  // namespace holdfast::cli
