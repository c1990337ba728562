// A client leaves a node behind a load balancer that responds, but knows no leader (G11).
#include "tests/unit/bindings/client/stage.h"

namespace holdfast::client {

namespace {

// The client reaches only "lb:1". Each of its connections leads to the node that `route` names at
// that moment. Node 1 leads, and the client has connected to it.
struct BehindBalancer : Script {
  explicit BehindBalancer(int64_t timeout_ms = 5000) : Script({"lb:1"}, timeout_ms) {
    members = {{1, "a:1"}, {2, "b:1"}, {3, "c:1"}};
    for (const Member& member : members) {
      nodes[member.id] = {.node = {.id = member.id}, .cell = Stage::kCell, .members = members};
    }
    elect(1);
  }

  void elect(uint64_t leader) {  // 0: nobody
    for (auto& [id, status] : nodes) {
      status.leader = leader;
      status.leader_address = leader != 0 ? members[leader - 1].address : "";
      status.active = id == leader;
      ++status.ballot.round;
    }
  }
  void cut_off(uint64_t id) {
    elect(2);
    nodes[id].leader = 0;
  }
  void hold(uint64_t ttl_ms, base::Duration ride_out = {}) {
    OpenCall call{ttl_ms, {}, true};
    call.ride_out = ride_out;
    with([&](Effects& fx) { core.open(1, call, now, fx); });
    run(100);
    respond(find<RegisterRequest>().request, locks::Answer(locks::ClientRegistered{{100}}));
    respond(find<locks::OpenLease>().request,
            locks::Answer(locks::LeaseOpened{{500}, ttl_ms, "secret"}));
  }
  void read(Ref ref) {
    with([&](Effects& fx) { core.read(ref, DescribeRequest{"l"}, now, fx); });
  }
  // The first node rejects a call, which starts a search.
  void search() {
    read(2);
    respond(find<DescribeRequest>().request, not_leader());
  }
  void run(int64_t ms) {
    for (; ms > 0; ms -= 10) {
      advance(10);
      for (const auto& [id, address] : std::exchange(connecting, {})) {
        if (address != "lb:1") continue;
        dialled.push_back(id);
        reached[id] = route;
        with([&, up = id](Effects& fx) { core.on_connected(up, now, fx); });
      }
      for (size_t i = 0; i < sent.size();) i = answer(sent[i]) ? 0 : i + 1;
    }
  }
  bool answer(const Sent& one) {
    const auto* question = std::get_if<StatusRequest>(&one.body);
    if (question == nullptr || reached.at(one.connection) == kFrozen) return false;
    StatusResponse status = nodes.at(reached.at(one.connection));
    status.news = kSeenNoLeader + status.leader * status.ballot.round;
    const bool waits = status.news == kSeenNoLeader || status.news == question->seen_news;
    const base::Duration age = now - asked.try_emplace(one.request, now).first->second;
    if (waits && age.ms_floor() < question->wait_ms) return false;
    respond(one.request, status);
    return true;
  }
  size_t probes() const { return dialled.size() - 1; }
  size_t open_connections() const {
    return std::ranges::count_if(dialled, [this](auto id) { return !closed.contains(id); });
  }

  static constexpr uint64_t kFrozen = 0;
  uint64_t route = 1;
  std::map<uint64_t, StatusResponse> nodes;
  std::vector<ConnectionId> dialled;
  std::map<ConnectionId, uint64_t> reached;
  std::map<RequestId, base::Instant> asked;
};

}  // namespace

TEST_CASE_FIXTURE(BehindBalancer, "probes: one that finds the leader replaces the connection") {
  hold(10'000);
  cut_off(1);
  route = 2;
  search();
  run(900);
  CHECK(probes() == 0);
  run(700);
  REQUIRE(probes() == 1);
  CHECK(find<DescribeRequest>().connection == dialled[1]);
  CHECK(closed.contains(dialled[0]));
}

TEST_CASE_FIXTURE(BehindBalancer, "probes: a follower that one finds becomes the relay") {
  hold(10'000);
  cut_off(1);
  route = 3;
  search();
  run(1600);
  REQUIRE(probes() == 1);
  open["lb:1"] = dialled[1];
  const auto& endpoints = core.router().endpoints();
  const auto leader = std::ranges::find(endpoints, "b:1", &Endpoint::address);
  REQUIRE(leader != endpoints.end());
  with([&](Effects& fx) { core.on_needs_relay(leader->connection(), false, now, fx); });
  CHECK(relays == std::vector<std::string>{"lb:1"});
}

TEST_CASE_FIXTURE(BehindBalancer, "probes: the old connection stays until one names a leader") {
  hold(60'000);
  elect(0);
  SUBCASE("another node knows none") {
    route = 2;
  }
  SUBCASE("another node is frozen") {
    route = kFrozen;
  }
  SUBCASE("another node leads an unrelated cell") {
    nodes[route = 9] = {.node = {.id = 1}, .cell = 0xb'0000'0001, .active = true};
  }
  search();
  for (int i = 0; i < 100; ++i) {
    run(100);
    REQUIRE(open_connections() <= 2);
  }
  CHECK(probes() >= 2);
  CHECK(!closed.contains(dialled[0]));
  elect(1);
  run(10);
  CHECK(core.router().leader() == dialled[0]);
  CHECK(open_connections() == 1);
}

TEST_CASE_FIXTURE(BehindBalancer, "probes: a new client leaves a node that waits to join") {
  nodes[route = 4] = {.node = {.id = 4}};
  read(1);
  run(4000);
  CHECK(probes() >= 3);
  route = 1;
  run(900);
  CHECK(find<DescribeRequest>().connection == dialled.back());
}

TEST_CASE_FIXTURE(BehindBalancer, "probes: a new client doesn't leave its cell for another") {
  elect(0);
  read(1);
  run(100);
  nodes[route = 9] = {.node = {.id = 1}, .cell = 0xb'0000'0001, .active = true};
  run(4000);
  CHECK(probes() > 0);
  CHECK(count<DescribeRequest>() == 0);
}

TEST_CASE_FIXTURE(BehindBalancer, "probes: they back off during an outage") {
  SUBCASE("a long lease") {
    hold(600'000);
  }
  SUBCASE("a suspended session") {
    hold(500, base::Duration::from_ms(600'000));
  }
  elect(0);
  search();
  run(20'000);
  const size_t early = probes();
  CHECK(early <= 7);
  for (Ref ref = 10; ref < 22; ++ref) {
    read(ref);  // the program keeps retrying
    run(5000);
  }
  CHECK(probes() - early >= 5);
  CHECK(probes() - early <= 8);
}

TEST_CASE("probes: they continue if each call is shorter than their delay") {
  for (const int64_t timeout_ms : {300, 5000}) {
    BehindBalancer s(timeout_ms);
    Ref ref = 0;
    const auto keep_calling = [&](int64_t ms) {
      for (; ms > 0 && s.count<DescribeRequest>() == 0; ms -= 100) {
        if (ref == 0 || s.completed(ref)) s.read(++ref);
        s.run(100);
      }
    };
    s.elect(0);
    keep_calling(60'000);
    CHECK(s.probes() <= 12);
    s.cut_off(1);
    s.route = 2;
    keep_calling(13'000);
    CHECK(s.count<DescribeRequest>() == 1);
  }
}

TEST_CASE("probes: a dead second load balancer doesn't prevent them") {
  Stage s({"a:2", "b:2"});
  s.begin_session();
  s.kill('b');
  s.kill('c');
  s.elect(0);
  const int before = s.nodes['a'].dialled;
  s.run(9000);
  CHECK(s.nodes['a'].dialled - before > 2);
}

TEST_CASE("probes: several fit before the holder must stop") {
  for (const int64_t margin_ms : {0, 4000}) {
    BehindBalancer s(/*timeout_ms=*/60'000);
    s.hold(10'000);
    s.core.set_stop_margin(std::get<Opened>(s.outcome(1)).session,
                           base::Duration::from_ms(margin_ms));
    s.cut_off(1);
    s.search();
    s.run(9500 - margin_ms);
    CHECK(s.probes() >= 5);
    CHECK(s.probes() <= 8);
  }
}

TEST_CASE_FIXTURE(BehindBalancer, "probes: a failed one costs neither the connection nor a call") {
  hold(10'000);
  cut_off(1);
  route = kFrozen;
  search();
  run(1600);
  REQUIRE(probes() == 1);
  SUBCASE("closed") {
    with([&](Effects& fx) { core.on_disconnected(dialled[1], "reset", now, fx); });
  }
  SUBCASE("rejected") {
    with([&](Effects& fx) { core.on_turned_away(dialled[1], {Code::unauthenticated}, now, fx); });
  }
  CHECK(!closed.contains(dialled[0]));
  route = 2;
  run(1500);
  CHECK(find<DescribeRequest>().connection == dialled.at(2));
}

TEST_CASE_FIXTURE(BehindBalancer, "probes: there are none while the node names a leader") {
  route = 3;
  read(1);
  run(4900);
  CHECK(probes() == 0);
}

TEST_CASE("probes: there are none at members' addresses, or at aliases of a majority") {
  const auto dials_in_outage = [](std::vector<std::string> endpoints) {
    Stage s(std::move(endpoints));
    s.begin_session();
    s.elect(0);
    s.kill('b');
    s.kill('c');
    const int before = s.nodes['a'].dialled;
    s.run(9000);
    return s.nodes['a'].dialled - before;
  };
  CHECK(dials_in_outage({"a:1"}) == 0);
  CHECK(dials_in_outage({"a:2", "b:2", "c:2"}) <= 1);  // the search may dial "a:1" too
  CHECK(dials_in_outage({"a:2"}) > 2);
}

}  // namespace holdfast::client
