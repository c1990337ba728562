// Archives the files of a cell that is replaced by another. They move into a subdirectory, because
// the data directory may be a mount point, or its parent may belong to another user. If the process
// dies midway, the next start completes the move.
//
// The file `gave-way` remains. It holds the old cell's highest revision, so that the next cell's
// revisions start above it.
#pragma once

#include <string>

#include "lockcore/base/ids.h"
#include "lockcore/store/file_system.h"

namespace holdfast::store {

// The databases must be closed, and their WALs checkpointed. Returns the subdirectory's name.
std::string put_aside(const std::string& dir, base::CellId cell, base::Revision given_out,
                      FileSystem& files = FileSystem::real());

// Completes an interrupted put_aside(). Call it at every start, before opening log.db. Returns the
// highest revision of the cells archived here, or 0 if there were none. Throws StoreError.
base::Revision finish_putting_aside(const std::string& dir, FileSystem& files = FileSystem::real());

}  // namespace holdfast::store
