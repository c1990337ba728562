// A bad day: a cell with the default settings gets two or three faults at once, freely drawn. The
// plan doesn't say what the cell must achieve: promises.h derives that from the faults.
#pragma once

#include "tests/sim/plan.h"

namespace holdfast::sim {

// Replaces the plan's options and faults.
void draw_bad_day(Plan& plan, base::Random& random);

}  // namespace holdfast::sim
