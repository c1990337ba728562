// P7: a node that has just started lets an older voter run for leader first.
#include <doctest/doctest.h>

#include <set>

#include "tests/unit/lockcore/paxos/cell.h"

using namespace holdfast;
using namespace holdfast::paxos;
using namespace holdfast::paxos::test;

namespace {

constexpr uint64_t kYouthSeeds = 20;

enum class LeaderFault { kPause, kCrash };

// A cell that node 1 leads.
struct YoungCell : Cell {
  YoungCell(size_t voters, uint64_t seed, base::Duration youth = kYouthWithTls)
      : Cell(voters, Start::kFounded, seed, with_youth(youth)) {
    elect(1);
  }

  static Options with_youth(base::Duration youth) {
    Options options = at_once();
    options.youth = youth;
    return options;
  }

  // Lets 5 ms pass, in which the paused nodes do nothing, and `lost` messages are dropped.
  void step() {
    pass(5);
    for (uint64_t id = 1; id <= size(); ++id) {
      if (is_running(id) && (*this)[id].next_tick() <= clock(id)) tick(id);
    }
    do {
      drop_if([this](const Envelope& e) { return paused.contains(e.to) || lost(e); });
      for (uint64_t id = 1; id <= size(); ++id) {
        if (is_running(id)) flush(id);
      }
    } while (deliver_if([this](const Envelope& e) { return !paused.contains(e.to) && !lost(e); }));
  }

  bool is_running(uint64_t id) { return node(id).replica && !paused.contains(id); }

  void run(int64_t ms) {
    for (; ms > 0; ms -= 5) step();
  }

  void restart_and_follow(uint64_t id) {
    restart(id);
    run(200);
    REQUIRE((*this)[id].leader() == base::NodeId{1});
  }

  struct Failover {
    uint64_t winner = 0;
    int64_t ms = 0;
    bool operator==(const Failover&) const = default;
  };
  Failover fail_leader(LeaderFault fault) {
    if (fault == LeaderFault::kCrash) crash(1);
    paused.insert(1);
    for (int64_t ms = 5; ms <= 10'000; ms += 5) {
      step();
      for (uint64_t id = 2; id <= size(); ++id) {
        if (is_running(id) && (*this)[id].role() == Role::kLeader) return {id, ms};
      }
    }
    FAIL("no node leads");
    return {};
  }

  std::set<uint64_t> paused;
  Filter lost = [](const Envelope&) { return false; };
};

// Whether the failover is the same as without the rule, for both faults and all seeds.
bool youth_changes_nothing(size_t voters, const std::function<void(YoungCell&)>& prepare) {
  for (uint64_t seed = 1; seed <= kYouthSeeds; ++seed) {
    for (const LeaderFault fault : {LeaderFault::kPause, LeaderFault::kCrash}) {
      YoungCell with(voters, seed), without(voters, seed, base::Duration{});
      prepare(with);
      prepare(without);
      if (with.fail_leader(fault) != without.fail_leader(fault)) return false;
    }
  }
  return true;
}

}  // namespace

TEST_CASE("paxos: the follower that restarted last loses the election, which is not late") {
  for (uint64_t seed = 1; seed <= kYouthSeeds; ++seed) {
    for (const LeaderFault fault : {LeaderFault::kPause, LeaderFault::kCrash}) {
      for (const bool is_rolling : {false, true}) {
        YoungCell cell(3, seed);
        if (is_rolling) cell.restart_and_follow(2);
        cell.restart_and_follow(3);
        const auto [winner, ms] = cell.fail_leader(fault);
        CHECK(winner == 2);
        CHECK(ms <= (fault == LeaderFault::kCrash ? 105 : 1005));
      }
    }
  }
}

TEST_CASE("paxos: a restarted node yields for 30 s") {
  const auto restart_before = [](int64_t ms) {
    return [ms](YoungCell& cell) {
      cell.restart_and_follow(3);
      cell.run(ms);
    };
  };
  CHECK_FALSE(youth_changes_nothing(3, restart_before(28'000)));
  CHECK(youth_changes_nothing(3, restart_before(30'000)));
}

TEST_CASE("paxos: nodes that started together don't yield to each other") {
  CHECK(youth_changes_nothing(3, [](YoungCell& cell) { cell.run(200); }));
}

TEST_CASE("paxos: a restarted node doesn't yield to a voter that is down") {
  for (uint64_t seed = 1; seed <= kYouthSeeds; ++seed) {
    YoungCell cell(5, seed);
    for (const uint64_t id : {3, 4, 5}) cell.restart_and_follow(id);
    cell.crash(2);
    const auto [winner, ms] = cell.fail_leader(LeaderFault::kPause);
    CHECK(winner == 3);
    CHECK(ms <= 1005);
  }
}

TEST_CASE("paxos: a restarted node leads if the older voter doesn't, at most 0.3 timeouts late") {
  for (uint64_t seed = 1; seed <= kYouthSeeds; ++seed) {
    for (const LeaderFault fault : {LeaderFault::kPause, LeaderFault::kCrash}) {
      YoungCell cell(3, seed);
      cell.restart_and_follow(3);
      cell.lost = is<Probe>(2);
      const auto [winner, ms] = cell.fail_leader(fault);
      CHECK(winner == 3);
      CHECK(ms <= (fault == LeaderFault::kCrash ? 105 : 1005) + 150);
    }
  }
}

TEST_CASE("paxos: a restarted node stops yielding once the older voter has tried and failed") {
  for (uint64_t seed = 1; seed <= kYouthSeeds; ++seed) {
    YoungCell cell(3, seed);
    cell.restart_and_follow(3);
    cell.paused.insert(1);
    const base::Ballot before = cell[3].promised();
    cell.lost = is<Promise>(3);
    while (cell[3].promised() == before) cell.step();
    cell.paused.insert(2);
    cell.run(1005);
    CHECK(cell[3].role() == Role::kProbing);
  }
}

TEST_CASE("paxos: a handover to a restarted node is not delayed") {
  YoungCell cell(3, 1);
  cell.restart_and_follow(3);
  cell.say(1, 3, TakeOver{cell[1].ballot(), cell[1].chosen_upto()});
  cell.settle();
  CHECK(cell[3].role() == Role::kLeader);
}

TEST_CASE("paxos: a single voter leads at once after a restart") {
  YoungCell cell(1, 1);
  cell.restart(1);
  cell.step();
  CHECK(cell[1].role() == Role::kLeader);
}
