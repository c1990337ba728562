// The `lockctl run` whose command this lockctl is a part of. That run can't end before this one
// does, so the cell must know of it to see their deadlocks.
#pragma once

#include <string>

#include "holdfast/holdfast.h"

namespace holdfast::cli {

// Reports its lease, or an empty text if there is no such run in this cell. Asks the cell only if
// the environment names one.
void find_outer_run(Cell& cell, const Callback<std::string>& done);

}  // namespace holdfast::cli
