// What `lockctl status` says of a node's disk.
#include "daemon/driver/disk_health.h"

#include <doctest/doctest.h>

using namespace holdfast;

TEST_CASE("disk health: one that is slow again and again is told of, not one that was busy once") {
  daemon::DiskHealth disk(std::make_shared<store::SpaceReserve>("."));
  base::Instant now{1'000'000'000};
  const auto is_slow = [&] { return disk.trouble(now).find("is slow") != std::string::npos; };
  for (int i = 0; i < 20; ++i) disk.wrote(200, now);
  disk.wrote(300'000, now);
  CHECK_FALSE(is_slow());
  for (int i = 0; i < 12; ++i) disk.wrote(150'000, now);
  CHECK(is_slow());
  now = now + base::Duration::from_ms(3'600'000);  // nobody wrote since, so who knows
  CHECK_FALSE(is_slow());
  for (int i = 0; i < 20; ++i) disk.wrote(200, now);
  CHECK_FALSE(is_slow());
}
