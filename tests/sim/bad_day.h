// A bad day: faults that last, through which healthy holders must keep their locks (holders.h).
// Each plan stays within the bounds of G11, and says how slow the cell may become.
#pragma once

#include "tests/sim/plan.h"

namespace holdfast::sim {

// Replaces the plan's options and faults.
void draw_bad_day(Plan& plan, base::Random& random);

}  // namespace holdfast::sim
