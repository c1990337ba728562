// Where `snapshot restore` writes: a directory that doesn't exist yet, or an empty one, as a
// mounted volume is.
#pragma once

#include <string>

#include "lockcore/store/new_cell.h"

namespace holdfast::cli {

// Throws Failure unless a restore may write there. Returns the nearest directory that exists on the
// way to it: it is on the same disk, and so the place for copies.
std::string check_restore_target(const std::string& dir);

// As store::restore_backup(), but `dir` may be an empty directory.
void restore_into(const std::string& backup, const std::string& dir, base::NodeId self,
                  const store::NewCell& cell);

}  // namespace holdfast::cli
