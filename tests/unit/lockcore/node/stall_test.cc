// A leader whose disk stalls: when it stays and renews leases, and when it resigns (L4, G11). And
// one that stalls as a whole, or loses the network for a moment (P14).
#include <doctest/doctest.h>

#include "tests/unit/lockcore/node/bench.h"

namespace holdfast::node::test {
namespace {

struct StalledLeader {
  StalledLeader() { bench.disk_stalled[leader] = true; }

  void write() { bench.command(leader, make(client, 9, acquire(lease, "a"))); }
  void separate(uint32_t a, uint32_t b) {
    bench.lost = [a, b](uint32_t from, uint32_t to, const paxos::Message&) {
      return (from == a && to == b) || (from == b && to == a);
    };
  }
  void cut_off_leader() {
    bench.lost = [this](uint32_t from, uint32_t to, const paxos::Message&) {
      return from == leader || to == leader;
    };
  }
  void heal() {
    bench.lost = [](uint32_t, uint32_t, const paxos::Message&) { return false; };
    bench.pass_ms(100);
  }
  bool renews(std::vector<base::LeaseId> leases) {
    const ClientRef call = bench.renew(leader, std::move(leases));
    bench.pass_ms(100);
    const auto reply = bench.answers.renewals.find(call);
    return reply != bench.answers.renewals.end() && !reply->second.error &&
           reply->second.leases[0] == Renewal::kAlive;
  }
  bool renews_for(int seconds) {
    for (; seconds > 0 && renews({lease}); --seconds) bench.pass_ms(900);
    return seconds == 0;
  }
  bool is_replaced_within(int64_t ms) {
    bench.pass_ms(ms);
    return bench.active().value_or(leader) != leader;
  }

  Bench bench{3};
  const uint32_t leader = bench.elect(), second = (leader + 1) % 3, third = (leader + 2) % 3;
  const base::ClientId client = bench.register_client(leader);
  const base::LeaseId lease = bench.open_lease(leader, client, 1, 10'000);
  const base::LeaseId other_lease = bench.open_lease(leader, client, 2, 50'000);
};

}  // namespace

TEST_CASE_FIXTURE(StalledLeader, "stall: the leader resigns for followers that write at once") {
  // etcd #15247: it went on answering renewals while it could commit nothing.
  write();
  CHECK_FALSE(is_replaced_within(2'980));
  CHECK(is_replaced_within(200));
}

TEST_CASE_FIXTURE(StalledLeader, "stall: late ticks delay the resignation only by their length") {
  bench.fsync_ms[second] = 50;
  write();
  for (int pauses = 0; pauses < 4; ++pauses) {
    CHECK_FALSE(is_replaced_within(700));
    bench.jump_ms(150);
  }
  CHECK_FALSE(is_replaced_within(150));
  CHECK(is_replaced_within(500));
}

TEST_CASE_FIXTURE(StalledLeader, "stall: a pause doesn't turn a hiccup into a hang") {
  write();
  bench.pass_ms(100);
  SUBCASE("longer than a hiccup") {
    bench.jump_ms(4'000);
  }
  SUBCASE("longer than a run of slow writes") {
    bench.jump_ms(15'000);
  }
  CHECK_FALSE(is_replaced_within(2'500));
  bench.disk_stalled[leader] = false;
  CHECK(renews_for(3));
}

TEST_CASE_FIXTURE(StalledLeader, "stall: the leader stays until a majority can write without it") {
  bench.disk_stalled[second] = bench.disk_stalled[third] = true;
  write();
  CHECK(renews_for(70));
  bench.disk_stalled[second] = false;
  CHECK(renews_for(10));
  bench.disk_stalled[third] = false;
  CHECK(is_replaced_within(700));
}

TEST_CASE_FIXTURE(StalledLeader, "stall: votes from before the stall prove nothing") {
  write();
  bench.pass_ms(100);
  bench.disk_stalled[second] = bench.disk_stalled[third] = true;
  CHECK(renews_for(15));
}

TEST_CASE_FIXTURE(StalledLeader, "stall: followers that don't hear each other can't do better") {
  separate(second, third);
  bench.pass_ms(3'000);
  write();
  CHECK(renews_for(15));
}

TEST_CASE_FIXTURE(StalledLeader, "stall: a voter that only the other follower hears counts") {
  separate(leader, third);
  write();
  CHECK(is_replaced_within(4'500));
}

TEST_CASE_FIXTURE(StalledLeader, "stall: the close of one lease holds back no other's renewal") {
  bench.disk_stalled[second] = bench.disk_stalled[third] = true;
  bench.command(leader, make(client, 3, locks::CloseLease{other_lease, {}}));
  CHECK(renews({lease, other_lease}));
  CHECK_FALSE(renews({other_lease}));
}

TEST_CASE_FIXTURE(StalledLeader, "stall: a leader resumes after a blip, and candidates withdraw") {
  bench.disk_stalled[second] = bench.disk_stalled[third] = true;
  const base::Ballot ballot = bench.node(leader).replica().ballot();
  cut_off_leader();
  write();
  bench.pass_ms(2'000);
  CHECK_FALSE(bench.active());
  CHECK(std::max(bench.node(second).replica().promised(), bench.node(third).replica().promised()) >
        ballot);
  heal();
  CHECK(renews_for(12));
  for (const uint32_t node : {leader, second, third}) bench.disk_stalled[node] = false;
  CHECK(renews_for(2));
  CHECK(bench.node(leader).replica().ballot() == ballot);
  CHECK(bench.node(leader).table().describe("a").holders.size() == 1);
}

TEST_CASE_FIXTURE(StalledLeader, "stall: resuming without a confirm round keeps the deadline") {
  bench.disk_stalled[second] = bench.disk_stalled[third] = true;
  const base::Ballot ballot = bench.node(leader).replica().ballot();
  bench.lost = [](uint32_t, uint32_t, const paxos::Message& message) {
    return std::holds_alternative<paxos::HeartbeatReply>(message);
  };
  const auto has_ballot = [&] {
    const paxos::Replica& replica = bench.node(leader).replica();
    const bool leads = replica.is_dormant() || replica.role() == paxos::Role::kLeader;
    return leads && replica.ballot() == ballot;
  };
  bench.pass_ms(5'000);
  CHECK(has_ballot());
  bench.pass_ms(8'000);
  CHECK_FALSE(has_ballot());
}

TEST_CASE_FIXTURE(StalledLeader, "stall: a voter whose disk hangs waits for its leader to resume") {
  bench.disk_stalled[second] = true;
  write();
  CHECK(renews_for(3));
  cut_off_leader();
  bench.pass_ms(3'000);
  heal();
  CHECK(renews_for(12));
}

TEST_CASE_FIXTURE(StalledLeader, "stall: a blip neither shortens a lease nor gives it a new TTL") {
  bench.disk_stalled[leader] = false;
  bench.pass_ms(8'000);
  bench.lost = [](uint32_t, uint32_t, const paxos::Message&) { return true; };
  bench.pass_ms(5'000);
  separate(second, third);
  bench.pass_ms(1'800);
  CHECK(bench.node(leader).table().lease(lease) != nullptr);
  bench.pass_ms(600);
  CHECK(bench.node(leader).table().lease(lease) == nullptr);
}

TEST_CASE("stall: the time in which the leader stood still counts against no lease") {
  Bench bench(1);
  const uint32_t leader = bench.elect();
  const base::LeaseId lease = bench.open_lease(leader, bench.register_client(leader), 1, 10'000);
  bench.pass_ms(4'000);
  bench.jump_ms(120'000);
  bench.pass_ms(5'900);
  CHECK(bench.node(leader).table().lease(lease) != nullptr);
  bench.pass_ms(300);  // and it gives no new TTL
  CHECK(bench.node(leader).table().lease(lease) == nullptr);
}

}  // namespace holdfast::node::test
