// Which modes go along with which, for the simple model.
#pragma once

#include <cstddef>

#include "lockcore/base/state_rows.h"

namespace holdfast::locks {

struct ModelModes {
  // The table of the VMS manual, each mode with those that it goes along with.
  static bool is_compatible(base::Mode a, base::Mode b) {
    constexpr bool kTable[6][6] = {
        {true, true, true, true, true, true},     {true, true, true, true, true, false},
        {true, true, true, false, false, false},  {true, true, false, true, false, false},
        {true, true, false, false, false, false}, {true, false, false, false, false, false}};
    return kTable[static_cast<size_t>(a)][static_cast<size_t>(b)];
  }
  // Goes along with all that `than` goes along with.
  static bool is_weaker(base::Mode mode, base::Mode than) {
    for (int other = 0; other < 6; ++other) {
      const auto m = static_cast<base::Mode>(other);
      if (is_compatible(than, m) && !is_compatible(mode, m)) return false;
    }
    return true;
  }
};

}  // namespace holdfast::locks
