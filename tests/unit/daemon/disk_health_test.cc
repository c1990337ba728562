// How long a write of a node's disk usually takes.
#include "daemon/driver/disk_health.h"

#include <doctest/doctest.h>

using namespace holdfast;

TEST_CASE("disk health: one that is slow again and again is told of, not one that was busy once") {
  daemon::DiskHealth disk;
  base::Instant now{1'000'000'000};
  const auto usual_ms = [&] { return disk.usual_write(now).ms_floor(); };
  for (int i = 0; i < 20; ++i) disk.wrote(200, now);
  disk.wrote(30'000'000, now);
  CHECK(usual_ms() == 0);
  for (int i = 0; i < 12; ++i) disk.wrote(150'000, now);
  CHECK(usual_ms() == 150);
  now = now + base::Duration::from_ms(3'600'000);  // nobody wrote since, so who knows
  CHECK(usual_ms() == 0);
  for (int i = 0; i < 5; ++i) disk.wrote(200, now);
  CHECK(usual_ms() == 0);
}
