// When a node wants to be called again: never at once for something that only a message or the disk
// can bring, or its loop would spin.
#include <doctest/doctest.h>

#include "lockcore/node/batcher.h"
#include "tests/unit/lockcore/node/bench.h"

using namespace holdfast;
using namespace holdfast::node;
using namespace holdfast::node::test;

TEST_CASE("node: a lease that is due makes no busy loop while its confirm round is under way") {
  // Cut off from its quorum, the leader can't know whether it may expire the lease. It has an
  // election timeout to wait, and nothing to do meanwhile.
  Bench bench(3);
  const uint32_t leader = bench.elect();
  const auto client = bench.register_client(leader);
  bench.open_lease(leader, client, 1, 500);
  bench.pass_ms(400);
  bench.lost = [leader](uint32_t, uint32_t to, const paxos::Message&) { return to == leader; };
  for (int i = 0; i < 40 && bench.node(leader).active(); ++i) {
    bench.pass_ms(5);
    CHECK(bench.node(leader).next_tick() > bench.now());
  }
  CHECK(bench.node(leader).active());
}

TEST_CASE("node: what can't be recorded yet makes no busy loop") {
  // A follower whose disk stalls applies what the others made durable, and may record none of it
  // before its own log has it (S1).
  Bench bench(3);
  const uint32_t leader = bench.elect();
  const uint32_t slow = leader == 0 ? 1 : 0;
  const auto client = bench.register_client(leader);
  bench.pass_ms(600);
  bench.disk_stalled[slow] = true;
  bench.open_lease(leader, client, 1, 60'000);
  bench.pass_ms(400);
  REQUIRE(bench.node(slow).table().meta().applied > bench.node(slow).replica().durable_upto());
  CHECK(bench.node(slow).next_tick() > bench.now());
  bench.disk_stalled[slow] = false;
  bench.settle();
  CHECK(bench.node(slow).recorded() == bench.node(slow).table().meta().applied);
}

TEST_CASE("node: a crowd of requests that may wait is applied by the piece") {
  // Why: each is tested for a deadlock, and 4096 of them in one batch unseated the leader.
  Bench bench(3);
  const uint32_t leader = bench.elect();
  const uint32_t late = leader == 0 ? 1 : 0;
  const auto client = bench.register_client(leader);
  locks::Acquire acquire;
  acquire.lease = bench.open_lease(leader, client, 1, 60'000);
  acquire.locks = {{.name = "hot"}};
  bench.pass_ms(200);
  const base::Slot before = bench.node(leader).table().meta().applied;
  bench.lost = [late](uint32_t, uint32_t to, const paxos::Message&) { return to == late; };
  for (uint64_t number = 2; number < 2 + 3 * kMaxWaitsAtOnce; ++number) {
    acquire.holder = {number};
    bench.command(leader, {{client, number, 2, {}}, acquire});
  }
  bench.pass_ms(10);
  CHECK(bench.node(leader).table().meta().applied.value == before.value + 3);
  bench.lost = [](uint32_t, uint32_t, const paxos::Message&) { return false; };
  bench.most_applied = 0;
  bench.pass_ms(300);
  CHECK(bench.most_applied == 1);
  CHECK(bench.node(late).table().meta().applied == bench.node(leader).table().meta().applied);
}

TEST_CASE("node: what is chosen at once is applied by the piece, at once") {
  // Why: 100 000 leases that ended together kept followers from answering heartbeats for longer
  // than an election timeout, and the leader gave up.
  for (const size_t effects_per_turn : {size_t{2}, Options{}.effects_per_turn}) {
    Bench bench(3, {}, effects_per_turn);
    const uint32_t leader = bench.elect();
    const uint32_t late = leader == 0 ? 1 : 0;
    const auto client = bench.register_client(leader);
    bench.lost = [late](uint32_t, uint32_t to, const paxos::Message&) { return to == late; };
    for (uint64_t number = 1; number <= 20; ++number) {
      bench.open_lease(leader, client, number, 60'000);
    }
    bench.lost = [](uint32_t, uint32_t, const paxos::Message&) { return false; };
    bench.most_applied = 0;
    while (bench.most_applied == 0) bench.pass_ms(5);
    const bool is_all = effects_per_turn > 20;
    CHECK((bench.most_applied > 1) == is_all);
    CHECK((bench.node(late).next_tick() > bench.now()) == is_all);
    bench.pass_ms(200);
    CHECK(bench.node(late).table().meta().applied == bench.node(leader).table().meta().applied);
  }
}
