// Cell time goes on over changes of leaders: what is held or waits has done so all the time.
#include "lockcore/node/cell_clock.h"

#include <doctest/doctest.h>

#include "tests/unit/lockcore/node/bench.h"

using namespace holdfast;
using namespace holdfast::node;
using namespace holdfast::node::test;
using base::Duration;
using base::Instant;

TEST_CASE("cell time: counted without the leader it is never ahead of it, and 2 percent behind") {
  // Why: a lock-delay ends by it, and clocks may be 1 % fast or slow.
  CellClock clock;
  clock.set(5'000, Instant{7});
  CHECK(clock.ms(Instant{7}) == 5'000);
  for (const int64_t ms : {int64_t{100}, int64_t{60'000}, int64_t{30} * 24 * 3'600'000}) {
    CHECK(clock.ms(Instant{7} + Duration::from_ms(ms)) ==
          5'000 + static_cast<uint64_t>(ms) * 98 / 100);
  }
}

namespace {

// Cuts the leader off until another node leads.
uint32_t next_leader(Bench& bench, uint32_t leader) {
  bench.lost = [leader](uint32_t from, uint32_t to, const paxos::Message&) {
    return from == leader || to == leader;
  };
  while (bench.active() == leader || !bench.active()) bench.pass_ms(100);
  bench.lost = [](uint32_t, uint32_t, const paxos::Message&) { return false; };
  bench.pass_ms(100);
  return *bench.active();
}

}  // namespace

TEST_CASE("cell time: the next leader of an idle cell goes on where the old one was") {
  Bench bench(3);
  uint32_t leader = bench.elect();
  const auto client = bench.register_client(leader);
  const auto lease = bench.open_lease(leader, client, 1, 3'600'000);
  bench.run(leader, make(client, 2, acquire(lease, "a")));
  const uint64_t since = bench.node(leader).table().describe("a").holders.at(0).since_cell_ms;
  const Instant begin = bench.now();
  for (int change = 0; change < 3; ++change) {
    bench.pass_ms(20'000);
    // Whoever is asked knows it.
    for (uint32_t i = 0; i < 3; ++i) {
      const auto held = static_cast<uint64_t>((bench.now() - begin).ms_floor());
      const uint64_t age = bench.node(i).age_ms(since, bench.now());
      CHECK(age <= held);
      CHECK(age >= held * 97 / 100 - 100);
    }
    leader = next_leader(bench, leader);
  }
  // And what is told when it ends goes by it as well.
  const auto token = bench.node(leader).table().describe("a").holders.at(0).token;
  bench.run(leader, make(client, 3, locks::Release{lease, "a", token}));
  CHECK(bench.node(leader).table().meta().cell_time_ms - since >= 57'000);
}

TEST_CASE("cell time: a former leader that comes back goes on from its successor's time") {
  // Why: the second leader had heard of the last batch late, and is 30 s behind the
  // first one. A lock-delay that begins under it would end at once if the first came back with its
  // own time.
  Bench bench(3);
  const uint32_t first = bench.elect();
  const uint32_t second = (first + 1) % 3;
  const uint32_t third = (first + 2) % 3;
  // Cuts a node off. The third one never asks to lead.
  const auto cut_off = [&](uint32_t node) {
    bench.lost = [=](uint32_t from, uint32_t to, const paxos::Message& message) {
      const bool asks = from == third && std::holds_alternative<paxos::Probe>(message);
      return from == node || to == node || asks;
    };
  };
  cut_off(second);
  const auto client = bench.register_client(first);
  const auto lease = bench.open_lease(first, client, 1, 3'600'000);
  bench.pass_ms(30'000);
  cut_off(3);  // nobody
  bench.pass_ms(1'000);
  cut_off(first);
  while (!bench.node(second).active()) bench.pass_ms(5);
  bench.run(second, make(client, 2, acquire(lease, "a")));
  const uint64_t since = bench.node(second).table().describe("a").holders.at(0).since_cell_ms;
  const Instant begin = bench.now();
  cut_off(second);
  while (!bench.node(first).active()) bench.pass_ms(5);
  const auto held = static_cast<uint64_t>((bench.now() - begin).ms_ceil());
  CHECK(bench.node(first).age_ms(since, bench.now()) <= held);
}

TEST_CASE(
    "cell time: a minimum hold goes on under a leader that was away while the cell was idle") {
  Bench bench(3);
  const uint32_t first = bench.elect();
  const uint32_t away = (first + 1) % 3;
  bench.lost = [away](uint32_t from, uint32_t to, const paxos::Message&) {
    return from == away || to == away;
  };
  const auto client = bench.register_client(first);
  const locks::OpenLease open{
      .ttl_ms = 60'000, .secret = "0123456789abcdef", .min_hold_ms = 14'000};
  const auto lease = std::get<locks::LeaseOpened>(bench.run(first, make(client, 1, open))).lease;
  bench.run(first, make(client, 2, acquire(lease, "a")));
  const Instant granted = bench.now();
  bool ends_at_once = false;
  SUBCASE("the job ends at once") {
    ends_at_once = true;
  }
  SUBCASE("the job ends under the next leader") {}
  if (ends_at_once) bench.run(first, make(client, 3, locks::CloseLease{lease, {}}));
  bench.pass_ms(10'500);
  bench.lost = [](uint32_t, uint32_t, const paxos::Message&) { return false; };
  bench.pass_ms(200);
  bench.admin(first, TransferLeader{base::NodeId{away + 1}});
  bench.pass_ms(500);
  REQUIRE(bench.active() == away);
  if (!ends_at_once) bench.run(away, make(client, 3, locks::CloseLease{lease, {}}));
  while (bench.node(away).table().is_held("a")) bench.pass_ms(50);
  const int64_t held_ms = (bench.now() - granted).ms_floor();
  CHECK(held_ms >= 14'000);
  CHECK(held_ms <= 15'500);
  const base::Slot idle = bench.node(away).table().meta().applied;
  bench.pass_ms(11'000);
  CHECK(bench.node(away).table().meta().applied == idle);
}

TEST_CASE("cell time: a lock-delay counts from when a leader has applied the forced release") {
  Bench bench(3);
  const uint32_t first = bench.elect();
  const auto client = bench.register_client(first);
  const locks::OpenLease open{
      .ttl_ms = 50'000, .lock_delay_ms = 2'000, .secret = "0123456789abcdef"};
  const auto lease = std::get<locks::LeaseOpened>(bench.run(first, make(client, 1, open))).lease;
  const auto granted = bench.run(first, make(client, 2, acquire(lease, "a")));
  const base::Token token = std::get<locks::Granted>(granted).tokens.at(0);
  const locks::Command force = make(client, 3, locks::ForceRelease{"a", token, "stuck", "", true});
  const auto table = [&]() -> const locks::LockTable& {
    return bench.node(bench.active().value_or(first)).table();
  };
  SUBCASE("all disks stall, and more commands come") {
    bench.disk_stalled = {true, true, true};
    bench.command(first, force);
    bench.pass_ms(5'000);
    bench.command(first, make(client, 4, acquire(lease, "b")));
    bench.barrier(first);
    bench.disk_stalled = {false, false, false};
  }
  SUBCASE("the followers apply it, and the leader never does") {
    bench.record_stalled[first] = true;
    bench.disk_stalled[first] = true;
    bench.barrier(first);
    bench.command(first, force);
    bench.pass_ms(300);
    REQUIRE_FALSE(bench.node((first + 1) % 3).table().is_held("a"));
  }
  REQUIRE(table().is_held("a"));
  for (int i = 0; i < 2'000 && table().is_held("a"); ++i) bench.pass_ms(5);
  bench.pass_ms(1'950);
  CHECK_FALSE(table().could_acquire("a", base::Mode::kExclusive));
  bench.pass_ms(100);
  CHECK(table().could_acquire("a", base::Mode::kExclusive));
}
