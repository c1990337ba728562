// Finds the enclosing `lockctl run`, whose command started this lockctl. The outer run can't finish
// before this lockctl does. The cell must be told of that dependency to detect deadlocks through
// it.
#pragma once

#include <string>

#include "holdfast/holdfast.h"

namespace holdfast::cli {

// Passes the outer run's lease to `done`, or an empty string if this cell has no such run. Queries
// the cell only if the environment names a lock and a lease.
void find_outer_run(Cell& cell, const Callback<std::string>& done);

}  // namespace holdfast::cli
