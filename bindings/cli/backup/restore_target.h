// The destination of `snapshot restore`: a new directory, or an empty one such as a mounted volume.
#pragma once

#include <string>

#include "lockcore/store/new_cell.h"

namespace holdfast::cli {

// Throws Failure unless a restore may write to `dir`. Returns `dir` or its nearest existing
// ancestor, which is on the same disk and therefore suitable for temporary copies.
std::string check_restore_target(const std::string& dir);

// As store::restore_backup(), but `dir` may be an empty directory.
void restore_into(const std::string& backup, const std::string& dir, base::NodeId self,
                  const store::NewCell& cell);

}  // namespace holdfast::cli
