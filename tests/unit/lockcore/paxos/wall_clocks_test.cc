// Wall clocks decide nothing, but people read them: those that differ are told.
#include <doctest/doctest.h>

#include <algorithm>

#include "tests/unit/lockcore/paxos/cell.h"

using namespace holdfast;
using namespace holdfast::paxos;
using namespace holdfast::paxos::test;

namespace {

constexpr int64_t kUnixMs = 1'700'000'000'000;

// `ahead_ms`: of each node's wall clock. Messages take `delay_ms` there, and none back.
void run(Cell& cell, const std::vector<int64_t>& ahead_ms, int64_t delay_ms = 0) {
  for (int step = 0; step < 20; ++step) {
    const auto set_walls = [&] {
      for (uint64_t id = 1; id <= ahead_ms.size(); ++id) {
        const int64_t shown = kUnixMs + cell.clock(id).ns / 1'000'000 + ahead_ms[id - 1];
        cell[id].set_wall_clock(static_cast<uint64_t>(shown), cell.clock(id));
      }
    };
    set_walls();
    cell.tick_due();
    cell.pass(delay_ms);
    set_walls();
    cell.settle();
    cell.pass(100);
  }
}

size_t times_told(Cell& cell, uint64_t id, const char* words) {
  return static_cast<size_t>(std::ranges::count_if(
      cell.node(id).notices,
      [words](const std::string& notice) { return notice.find(words) != std::string::npos; }));
}

}  // namespace

TEST_CASE(
    "wall clocks: whoever is more than a second off is named, once, and again when it is not") {
  Cell cell(3);
  cell.elect(1);
  run(cell, {0, 600, -300});
  for (uint64_t id = 1; id <= 3; ++id) CHECK(cell[id].clock().wall_trouble.empty());
  run(cell, {0, 3'600'000, -300});
  CHECK(cell[1].clock().wall_trouble == "node 2's is 3600.0 s ahead");
  CHECK(cell[2].clock().wall_trouble == "node 1's is 3600.0 s behind, node 3's is 3600.3 s behind");
  CHECK(times_told(cell, 1, "node 2's is 3600.0 s ahead") == 1);
  run(cell, {0, 800, 0});  // not told as well again yet: it may hover about a second
  CHECK_FALSE(cell[1].clock().wall_trouble.empty());
  run(cell, {0, 0, 0});
  CHECK(cell[1].clock().wall_trouble.empty());
  CHECK(times_told(cell, 1, "node 2's wall clock agrees with this node's again") == 1);
  CHECK(times_told(cell, 1, "wall clocks differ") == 1);
}

TEST_CASE("wall clocks: a slow network accuses nobody") {
  Cell cell(2);
  cell.elect(1);
  run(cell, {0, 0}, 3'000);
  CHECK(cell[1].clock().wall_trouble.empty());
  CHECK(cell[2].clock().wall_trouble.empty());
  run(cell, {0, 10'000}, 3'000);
  CHECK(cell[1].clock().wall_trouble.find("node 2's is") == 0);
}

TEST_CASE("wall clocks: a node whose clock is unset, and one that makes no sense") {
  Cell cell(3);
  cell.elect(1);
  run(cell, {0, 0, 0});
  for (const uint64_t wall_ms : {uint64_t{0}, ~uint64_t{0}}) {
    cell.tick(1);
    cell.drop_if([](const Envelope& e) { return std::holds_alternative<ClockReply>(e.message); });
    const ClockReply reply{cell.clock(1), cell.clock(2), StateHealth::kWhole, {}, wall_ms};
    cell.say(2, 1, reply);
    run(cell, {0, 0, 0});
    CHECK(cell[1].clock().wall_trouble.empty());
  }
}
