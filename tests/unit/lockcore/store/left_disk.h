// What a node leaves behind that lived the script, for tests that hurt it; and the judge of what
// the next start makes of it: damage is detected before it's used, or harmless.
#pragma once

#include <cstdint>
#include <string>

#include "tests/unit/lockcore/store/scripted_life.h"

namespace holdfast::store_test {

struct Left {
  DiskImage image;
  Expected expected;
};
Left leave();
// The same with all of it in the main files, so that what is hurt there is read.
Left leave_without_wals();

struct Tally {
  uint64_t detected = 0;
  uint64_t harmless = 0;
};
// Starts a node on this disk; if it starts, lets it go on and start again. Returns what was lost
// without a word, or used although it was wrong.
std::string try_out(const DiskImage& image, const Left& left, Tally& tally);

}  // namespace holdfast::store_test
