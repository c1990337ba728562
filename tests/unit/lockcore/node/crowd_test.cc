// Renewals among many others: they share confirm rounds, and no other traffic takes their room.
#include <doctest/doctest.h>

#include "lockcore/node/leader_news.h"
#include "tests/unit/lockcore/node/bench.h"

namespace holdfast::node::test {
namespace {

struct IdleLeases {
  Bench bench{3};
  const uint32_t leader = bench.elect();
  const base::ClientId client = bench.register_client(leader);
  std::vector<base::LeaseId> leases;

  IdleLeases() {
    for (uint64_t i = 1; i <= 3; ++i) leases.push_back(bench.open_lease(leader, client, i, 3000));
    bench.pass_ms(1000);
  }
  ClientRef renew(size_t index, uint64_t via = 0) {
    const ClientRef ref = bench.renew(leader, {leases[index]}, {}, via);
    bench.settle();
    return ref;
  }
  bool is_renewed(ClientRef ref) const {
    const auto found = bench.answers.renewals.find(ref);
    return found != bench.answers.renewals.end() &&
           found->second.leases == std::vector{Renewal::kAlive};
  }
};

}  // namespace

TEST_CASE_FIXTURE(IdleLeases, "node: routine renewals gather for one round") {
  CHECK(is_renewed(renew(0)));
  const ClientRef second = renew(1), third = renew(2);
  CHECK(bench.answers.renewals.size() == 1);
  SUBCASE("which comes by itself") {
    const base::Instant latest = bench.now() + base::Duration::from_ms(25);
    while (!is_renewed(second)) {
      REQUIRE(bench.node(leader).next_tick() <= latest);
      bench.pass_ms(1);
    }
  }
  SUBCASE("or with a read") {
    bench.read(leader);
    bench.settle();
  }
  SUBCASE("or with a lease that is renewed in a loop") {
    CHECK(is_renewed(renew(0)));
  }
  CHECK(is_renewed(second));
  CHECK(is_renewed(third));
}

TEST_CASE_FIXTURE(IdleLeases, "node: a lease near its end waits for no other renewal") {
  renew(0);
  bench.pass_ms(1200);
  CHECK(is_renewed(renew(0)));
  CHECK(is_renewed(renew(1)));
}

TEST_CASE_FIXTURE(IdleLeases, "node: a gathered renewal needs a quorum's echo like any other") {
  renew(0);
  const ClientRef gathered = renew(1);
  bench.lost = [this](uint32_t, uint32_t to, const paxos::Message&) { return to == leader; };
  bench.pass_ms(3000);
  CHECK(bench.answers.renewals.at(gathered).error.has_value());
}

TEST_CASE_FIXTURE(IdleLeases, "node: other calls that wait leave room for a renewal") {
  uint64_t via = 0;
  SUBCASE("reads") {
    for (size_t i = 0; i <= base::kMaxPendingReads; ++i) bench.read(leader);
  }
  SUBCASE("renewals that wait for the disk") {
    bench.disk_stalled.assign(3, true);
    bench.command(leader, make(client, 4, locks::CloseLease{leases[1]}));
    for (size_t i = 0; i <= base::kMaxPendingReads; ++i) bench.renew(leader, {leases[1]});
    bench.settle();
    bench.pass_ms(25);
  }
  SUBCASE("the renewals of another connection") {
    for (size_t i = 0; i < 2 * base::kMaxPendingReads + 2; ++i)
      bench.renew(leader, {leases[1]}, {}, 1);
    bench.turn(leader);
    CHECK(bench.answers.renewals.size() == 1);  // refused
    via = 2;
  }
  CHECK(is_renewed(renew(0, via)));
}

TEST_CASE("node: each node has news when another one leads, and none before") {
  Bench bench(3);
  CHECK(leader_news(bench.node(0)) == kNoLeaderNews);
  const uint32_t first = bench.elect();
  bench.pass_ms(100);
  const uint64_t seen = leader_news(bench.node(first));
  bench.register_client(first);
  for (uint32_t i = 0; i < 3; ++i) CHECK(leader_news(bench.node(i)) == seen);
  bench.lost = [first](uint32_t from, uint32_t to, const paxos::Message&) {
    return from == first || to == first;
  };
  bench.pass_ms(5000);
  for (uint32_t i = 0; i < 3; ++i) CHECK(is_news(leader_news(bench.node(i)), seen) == (i != first));
}

}  // namespace holdfast::node::test
