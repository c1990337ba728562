// What `snapshot inspect` and `restore` are given: a backup, a stream, or what a stopped node left.
//
// A node's record lacks about the last second, which is in its log alone (S6). So the log is
// applied to a copy of the record. The node's own files are only read.
#pragma once

#include <string>
#include <vector>

#include "bindings/cli/backup/scratch.h"
#include "lockcore/store/new_cell.h"

namespace holdfast::cli {

struct BackupSource {
  std::string file;  // the whole state, as a backup has it; may be in the scratch directory
  store::BackupInfo info;
  std::vector<std::string> notes;  // for the operator: what was used, and what was not
};

// "-" is the standard input. Throws Failure and StoreError.
BackupSource open_backup(const std::string& given, Scratch& scratch);

}  // namespace holdfast::cli
