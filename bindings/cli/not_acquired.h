// Explains in one line why a lock was not acquired, using the wording of `lockctl why`.
#pragma once

#include <chrono>
#include <string>

#include "bindings/cli/verb.h"

namespace holdfast::cli {

// Returns "not acquired: LOCKS: BLOCKERS". The cell's error names no blocker, so this queries the
// current ones. If the cell doesn't respond within `timeout` (at most 2 s), or the caller may not
// read the locks, the text lists all requested locks and no blocker.
std::string not_acquired_text(Cell& cell, const AcquireOptions& options,
                              std::chrono::milliseconds timeout);

}  // namespace holdfast::cli
