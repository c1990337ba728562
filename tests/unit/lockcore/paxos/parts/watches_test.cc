// The parts in lockcore/paxos/watch, each on its own.
#include <doctest/doctest.h>

#include "lockcore/paxos/watch/clock_watch.h"
#include "lockcore/paxos/watch/space_watch.h"
#include "lockcore/paxos/watch/wall_clocks.h"
#include "tests/unit/lockcore/paxos/parts/bench.h"

namespace holdfast::paxos::test {
namespace {

struct ClockBench : PartBench {
  // Runs rounds for 15 s, while the peers' clocks run at these multiples of ours.
  void watch_clocks(double rate2, double rate3) {
    const auto shows = [this](double rate) {
      return base::Instant{static_cast<int64_t>(static_cast<double>(now.ns) * rate)};
    };
    for (int round = 0; round < 30; ++round, pass(500)) {
      watch.run_round(members, now, fx);
      REQUIRE(watch.on_reply(kNode2, {now, shows(rate2)}, now));
      REQUIRE(watch.on_reply(kNode3, {now, shows(rate3)}, now));
    }
  }
  ClockWatch watch{options};
};

}  // namespace

TEST_CASE_FIXTURE(ClockBench, "clock watch: a clock that differs from the majority is odd") {
  watch_clocks(1.05, 1.05);
  CHECK(watch.verdict() == ClockVerdict::kOdd);
  CHECK(watch.trouble() == "node 2's runs 5.0 % faster, node 3's runs 5.0 % faster");
  CHECK(watch.stands_back(now));
  CHECK(watch.asks_to_hand_over(now));
  CHECK_FALSE(watch.asks_to_hand_over(now));
  pass(10'000);  // no leader has appeared
  CHECK_FALSE(watch.stands_back(now));
}

TEST_CASE_FIXTURE(ClockBench, "clock watch: one peer with a bad clock is unfit to lead") {
  watch_clocks(1.0, 0.9);
  CHECK(watch.verdict() == ClockVerdict::kFine);
  CHECK_FALSE(watch.is_unfit(kNode2));
  CHECK(watch.is_unfit(kNode3));
}

TEST_CASE_FIXTURE(ClockBench, "clock watch: only the newest query of the same process counts") {
  const base::Instant first = now;
  watch.run_round(members, now, fx);
  pass(500);
  watch.run_round(members, now, fx);
  CHECK_FALSE(watch.on_reply(kNode2, {first, now}, now));
  watch.on_peer_restarted(kNode3);
  CHECK_FALSE(watch.on_reply(kNode3, {now, now}, now));
}

TEST_CASE_FIXTURE(PartBench, "wall clocks: a difference is logged once, and a delay is none") {
  WallClocks clocks;
  clocks.set_own(1'000'000, now);
  const base::Instant asked = now;
  clocks.on_reply(kNode2, {.asked = asked, .wall_ms = 1'005'000}, now);
  pass(5'000);
  clocks.on_reply(kNode3, {.asked = asked, .wall_ms = 1'002'000}, now);
  clocks.report(members, fx);
  clocks.report(members, fx);
  CHECK(clocks.trouble() == "node 2's is 5.0 s ahead");
  CHECK(fx.notices.size() == 1);
}

TEST_CASE_FIXTURE(PartBench, "space watch: a full leader hands over once the others report room") {
  SpaceWatch space(options);
  hear_all();
  REQUIRE(space.set_short(true, now));
  CHECK_FALSE(space.asks_to_hand_over(members, now));
  CHECK(space.room(members, now).is_undecided);
  space.on_reply(kNode2, false, now);
  SUBCASE("both have room") {
    space.on_reply(kNode3, false, now);
    CHECK(space.asks_to_hand_over(members, now));
  }
  SUBCASE("a second disk is full") {
    space.on_reply(kNode3, true, now);
    CHECK_FALSE(space.asks_to_hand_over(members, now));
    CHECK(space.room(members, now).without == std::vector{kNode1, kNode3});
    CHECK_FALSE(space.room(members, now).is_undecided);
  }
}

}  // namespace holdfast::paxos::test
