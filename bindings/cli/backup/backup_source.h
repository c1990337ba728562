// The input of `snapshot inspect` and `restore`: a backup, a stream, or a stopped node's files.
//
// A node's state.db lacks about the last second of changes, which are only in its log (S6). So the
// log is applied to a copy of state.db. The node's own files are never modified.
#pragma once

#include <string>
#include <vector>

#include "bindings/cli/backup/scratch.h"
#include "lockcore/store/new_cell.h"

namespace holdfast::cli {

struct BackupSource {
  std::string file;  // the complete state, in backup format; may be in the scratch directory
  store::BackupInfo info;
  bool has_whole_log = false;      // so it shows the leases that the node knew when it stopped
  std::vector<std::string> notes;  // for the operator: what was used, and what was not
};

// "-" is the standard input. Throws Failure and StoreError.
BackupSource open_backup(const std::string& given, Scratch& scratch);

}  // namespace holdfast::cli
