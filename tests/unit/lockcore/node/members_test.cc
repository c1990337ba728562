// Who may come and go, and what is known of the members when a record is lost.
#include <doctest/doctest.h>

#include <algorithm>

#include "lockcore/locks/command.h"
#include "lockcore/node/known_chosen.h"
#include "lockcore/node/waiting.h"
#include "tests/unit/lockcore/node/bench.h"

using namespace holdfast;
using namespace holdfast::node;
using namespace holdfast::node::test;
using base::NodeId;

namespace {

std::string refusal(Bench& bench, uint32_t leader, AdminRequest request) {
  const ClientRef ref = bench.admin(leader, std::move(request));
  bench.settle();
  REQUIRE(bench.answers.admin.contains(ref));
  const AdminReply& reply = bench.answers.admin.at(ref);
  return reply.error ? reply.error->message : "";
}

// All are asked before the first is answered. For each its refusal, or nothing.
std::vector<std::string> refusals(Bench& bench, uint32_t leader,
                                  const std::vector<AdminRequest>& requests) {
  std::vector<ClientRef> refs;
  refs.reserve(requests.size());
  for (const AdminRequest& request : requests) refs.push_back(bench.admin(leader, request));
  bench.pass_ms(100);
  std::vector<std::string> told;
  for (const ClientRef ref : refs) {
    REQUIRE(bench.answers.admin.contains(ref));
    const std::optional<base::Error>& error = bench.answers.admin.at(ref).error;
    told.push_back(!error                                       ? ""
                   : error->code == base::ErrorCode::kNotLeader ? "ask the leader"
                                                                : error->message);
  }
  return told;
}

// Waits for the response. Returns the refusal, or nothing.
std::string refusal_within(int64_t ms, Bench& bench, uint32_t leader, AdminRequest request) {
  const ClientRef ref = bench.admin(leader, std::move(request));
  for (; ms > 0 && !bench.answers.admin.contains(ref); ms -= 50) bench.pass_ms(50);
  REQUIRE(bench.answers.admin.contains(ref));
  const AdminReply& reply = bench.answers.admin.at(ref);
  return reply.error ? reply.error->message : "";
}

uint32_t leader_of_idle_cell(Bench& bench) {
  const uint32_t leader = bench.elect();
  bench.pass_ms(2'000);
  return leader;
}

base::Entry change_to(uint64_t slot, uint64_t version) {
  base::Config config{{}, {version}, {{NodeId{1}, {1000}, "n1:1", true}}, {}};
  locks::Batch batch{0, 0, {}};
  batch.commands.push_back(locks::Command{{}, locks::Reconfigure{config, "a change"}});
  return {{slot},
          {1, NodeId{1}},
          base::EntryKind::kReconfigure,
          std::make_shared<const std::string>(locks::encode_batch(batch))};
}

base::Entry nothing(uint64_t slot) {
  return {{slot}, {1, NodeId{1}}, base::EntryKind::kNoOp, std::make_shared<const std::string>()};
}

}  // namespace

TEST_CASE("node: a voter that mends is none of those without whom the cell would stop") {
  // Why: it answers heartbeats. Of two voters one would have been removed, and nobody could commit.
  Bench bench(3);
  const uint32_t leader = bench.elect();
  const uint32_t whole = (leader + 1) % 3, mends = (leader + 2) % 3;
  const paxos::Replica& replica = bench.node(leader).replica();
  bench.lost = [mends, leader](uint32_t from, uint32_t to, const paxos::Message&) {
    return from == mends && to == leader;
  };
  Effects ignored;
  bench.node(leader).on_message(NodeId{mends + 1},
                                paxos::HeartbeatReply{replica.ballot(), {}, {}, {}, {}, true},
                                bench.now(), ignored);
  const std::string why = refusal(bench, leader, RemoveMember{NodeId{whole + 1}});
  CHECK(why.find("the cell would stop") != std::string::npos);
  CHECK(why.find("node " + std::to_string(mends + 1) + " can't vote") != std::string::npos);
}

TEST_CASE("node: a removal is refused only if it takes the quorum's free space away") {
  struct Case {
    uint32_t nodes;
    std::vector<uint32_t> full, dead;  // these and `removed` count from the leader, which is 0
    uint32_t removed;
    bool is_refused;
  };
  const std::vector<Case> cases{
      {3, {1}, {}, 2, true},     {3, {1}, {}, 0, true},    {3, {1}, {}, 1, false},
      {3, {1, 2}, {}, 1, false}, {3, {1}, {2}, 2, false},  {3, {0, 1, 2}, {}, 1, false},
      {5, {1}, {}, 2, false},    {5, {1, 2}, {}, 3, true}, {5, {1, 2}, {}, 2, false},
      {5, {1}, {2}, 3, true},    {5, {1}, {2}, 2, false},  {5, {1}, {2}, 1, false}};
  for (const Case& each : cases) {
    CAPTURE(&each - cases.data());
    Bench bench(each.nodes);
    const uint32_t leader = leader_of_idle_cell(bench);
    const auto index = [&](uint32_t rank) { return (leader + rank) % each.nodes; };
    for (const uint32_t rank : each.full) bench.node(index(rank)).on_space(true, bench.now());
    bench.lost = [&](uint32_t from, uint32_t, const paxos::Message&) {
      return std::ranges::count(each.dead, from, index) != 0;
    };
    bench.pass_ms(2'000);

    const std::string why = refusal(bench, leader, RemoveMember{NodeId{index(each.removed) + 1}});

    CAPTURE(why);
    CHECK((why.find("nearly full") != std::string::npos) == each.is_refused);
    CHECK(bench.node(leader).replica().config().voters() == each.nodes - (each.is_refused ? 0 : 1));
  }
}

TEST_CASE("node: a leader that can't hand over refuses a removal that needs its own full disk") {
  Bench bench(3);
  const uint32_t leader = leader_of_idle_cell(bench);
  bench.lost = [](uint32_t, uint32_t, const paxos::Message& message) {
    return std::holds_alternative<paxos::TakeOver>(message);
  };
  bench.node(leader).on_space(true, bench.now());
  bench.pass_ms(2'000);
  const std::string why = refusal(bench, leader, RemoveMember{NodeId{(leader + 1) % 3 + 1}});
  CHECK(why.find("nearly full (node " + std::to_string(leader + 1) + ")") != std::string::npos);
}

TEST_CASE("node: a change waits for a needed voter's first report of its disk, even a late one") {
  for (const bool is_full : {false, true}) {
    CAPTURE(is_full);
    Bench bench(3);
    bench.lost = [](uint32_t, uint32_t, const paxos::Message& message) {
      return std::holds_alternative<paxos::ClockReply>(message);
    };
    const uint32_t leader = bench.elect();
    const NodeId needed{(leader + 1) % 3 + 1}, removed{(leader + 2) % 3 + 1};
    paxos::ClockReply report{bench.now(), bench.now()};
    report.is_short = is_full;
    const ClientRef ref = bench.admin(leader, RemoveMember{removed});
    bench.pass_ms(1'000);
    CHECK_FALSE(bench.answers.admin.contains(ref));

    Effects ignored;
    bench.node(leader).on_message(needed, report, bench.now(), ignored);
    bench.settle();

    REQUIRE(bench.answers.admin.contains(ref));
    CHECK(bench.answers.admin.at(ref).error.has_value() == is_full);
  }
}

TEST_CASE("node: a new ballot tells a slow disk from a hung one") {
  // The follower's first vote in the ballot waits for the write of its promise.
  for (const int64_t fsync_ms : {3'000, 10'000}) {
    for (const bool is_transfer : {false, true}) {
      for (const bool hangs : {false, true}) {
        CAPTURE(fsync_ms);
        CAPTURE(is_transfer);
        CAPTURE(hangs);
        Bench bench(3);
        uint32_t leader = bench.elect(), removed = (leader + 1) % 3;
        const uint32_t slow = (leader + 2) % 3;
        bench.fsync_ms[slow] = fsync_ms;
        bench.register_client(leader);
        bench.pass_ms(fsync_ms - 500);
        bench.register_client(leader);
        bench.pass_ms(600);
        bench.disk_stalled[slow] = hangs;

        AdminRequest first = UpdateMember{NodeId{removed + 1}, "there:1"};
        if (is_transfer) first = TransferLeader{NodeId{removed + 1}};
        REQUIRE(refusals(bench, leader, {first})[0] == "");
        if (is_transfer) std::swap(leader, removed);
        const ClientRef ref = bench.admin(leader, RemoveMember{NodeId{removed + 1}});
        bench.pass_ms(4 * fsync_ms + 500);

        REQUIRE(bench.answers.admin.contains(ref));
        const std::optional<base::Error>& error = bench.answers.admin.at(ref).error;
        const std::string why = error ? error->message : "";
        CAPTURE(why);
        CHECK(error.has_value() == hangs);
        const std::string stalled = "node " + std::to_string(slow + 1) + " has a stalled disk";
        CHECK((why.find(stalled) != std::string::npos) == hangs);
      }
    }
  }
}

TEST_CASE("node: an idle cell refuses a removal that needs a hung disk, but removes that node") {
  for (const bool removes_leader : {false, true}) {
    CAPTURE(removes_leader);
    Bench bench(3);
    const uint32_t leader = leader_of_idle_cell(bench);
    const uint32_t hung = (leader + 1) % 3, removed = removes_leader ? leader : (leader + 2) % 3;
    bench.disk_stalled[hung] = true;
    const std::string why = refusal_within(4'500, bench, leader, RemoveMember{NodeId{removed + 1}});
    CHECK(why.find(std::to_string(hung + 1) + " has a stalled disk") != std::string::npos);
    CHECK(refusal(bench, leader, RemoveMember{NodeId{hung + 1}}) == "");
    bench.register_client(bench.elect());
  }
}

TEST_CASE("node: an idle leader with a hung disk doesn't count itself, and can be removed") {
  Bench bench(3);
  const uint32_t hung = leader_of_idle_cell(bench);
  bench.disk_stalled[hung] = true;
  SUBCASE("another voter stays") {
    CHECK(refusal_within(5'000, bench, hung, RemoveMember{NodeId{(hung + 1) % 3 + 1}}) != "");
  }
  SUBCASE("it transfers leadership at once") {
    CHECK(refusals(bench, hung, {RemoveMember{NodeId{hung + 1}}})[0] == "ask the leader");
  }
  const uint32_t leader = bench.elect();
  CHECK(bench.node(leader).replica().config().voters() == 3);
  CHECK(refusal_within(100, bench, leader, RemoveMember{NodeId{hung + 1}}) == "");
}

TEST_CASE("node: an idle leader that is removed picks a successor whose disk works") {
  for (uint32_t rank = 1; rank < 5; ++rank) {
    Bench bench(5);
    const uint32_t leader = leader_of_idle_cell(bench);
    bench.disk_stalled[(leader + rank) % 5] = true;
    const RemoveMember removal{NodeId{leader + 1}};
    CHECK(refusals(bench, leader, {removal})[0] == "ask the leader");
    CHECK(refusal_within(100, bench, bench.elect(), removal) == "");
  }
}

TEST_CASE("node: a removal in an idle cell waits for a slow disk that it needs") {
  Bench bench(3);
  const uint32_t leader = leader_of_idle_cell(bench);
  bench.fsync_ms[(leader + 1) % 3] = 3'000;
  const RemoveMember removal{NodeId{(leader + 2) % 3 + 1}};
  const ClientRef first = bench.admin(leader, removal);
  bench.pass_ms(2'900);
  CHECK(!bench.answers.admin.contains(first));
  CHECK(refusal_within(200, bench, leader, removal) == "");  // a retry needs no second test write
}

TEST_CASE("node: whoever comes to another member's address is told how to take its place") {
  Bench bench(3);
  const uint32_t leader = bench.elect();
  const std::string why = refusal(bench, leader, AddMember{NodeId{4}, "n2:1", {}, {}});
  CHECK(why.find("`lockctl member replace 2 4=n2:1`") != std::string::npos);
  CHECK(refusal(bench, leader, UpdateMember{NodeId{3}, "n2:1"}) ==
        "n2:1 is the address of node 2 already; if node 3 has moved there, start it with "
        "--advertise n2:1 first");
}

TEST_CASE("node: a request that comes again while it is under way gets the same answer") {
  // Why: a client that loses its connection asks again. It was told that its own change was
  // another one, and lockctl failed although the change was made.
  Bench bench(3);
  const uint32_t leader = leader_of_idle_cell(bench);
  const NodeId self{leader + 1}, next{(leader + 1) % 3 + 1}, third{(leader + 2) % 3 + 1};
  SUBCASE("a change") {
    const UpdateMember move{next, "there:1"};
    const auto told = refusals(bench, leader, {move, UpdateMember{next, "elsewhere:1"}, move});
    CHECK(told[0] == "");
    CHECK(told[1].starts_with("another membership change is under way"));
    CHECK(told[2] == "");
    CHECK(bench.node(leader).replica().config().find(next)->address == "there:1");
  }
  SUBCASE("a transfer") {
    const auto told = refusals(bench, leader,
                               {TransferLeader{next}, TransferLeader{third}, RemoveMember{self},
                                TransferLeader{next}, TransferLeader{}});
    CHECK(told[0] == "");
    CHECK(told[1].find("handing over") != std::string::npos);
    CHECK(told[2] != "");
    CHECK(told[3] == "");
    CHECK(told[4] == "");
    CHECK(bench.node((leader + 1) % 3).active());
  }
  SUBCASE("the leader's removal") {
    const auto told = refusals(bench, leader, {RemoveMember{self}, RemoveMember{self}});
    CHECK(told == std::vector<std::string>(2, "ask the leader"));
  }
  SUBCASE("but not without end") {
    const std::vector<AdminRequest> copies(kMaxAdminCallers + 1, UpdateMember{next, "there:1"});
    CHECK(std::ranges::count(refusals(bench, leader, copies), "") == kMaxAdminCallers);
  }
}

TEST_CASE("node: without its record a node knows what was chosen up to the newest membership") {
  base::RecoveredLog log;
  log.config.version = {3};
  log.entries = {nothing(1), change_to(2, 2), nothing(3), change_to(4, 3), nothing(5)};
  const locks::LockTable empty;
  CHECK(with_known_chosen(log, empty).chosen_upto == base::Slot{4});
  // Behind a gap a row may be what only this node accepted.
  base::RecoveredLog torn = log;
  torn.entries.erase(torn.entries.begin() + 2);
  CHECK(with_known_chosen(torn, empty).chosen_upto == base::Slot{});
  // Nothing is lost: what stands above the record is only accepted.
  log.config.version = {1};
  CHECK(with_known_chosen(log, empty).chosen_upto == base::Slot{});
}

TEST_CASE("node: the history of a change names its caller, from feature level 5 on") {
  for (const base::FeatureLevel level : {base::kRulesLevel, base::kPermitNumbersLevel}) {
    Bench bench(3, {level, level, level});
    const uint32_t leader = bench.elect();
    const AdminProof proof{{.name = "carol"}, "cert:1"};
    REQUIRE(refusal(bench, leader, AddMember{NodeId{4}, "n4:1", {}, {}, proof}).empty());
    base::EventRow change;
    bench.node(leader).table().visit_events({}, [&](const base::EventRow& event) {
      change = event;
      return true;
    });
    CHECK(change.note == "node 4 at n4:1 is a learner (cert:1)");
    const std::string name = change.owner == nullptr ? "" : change.owner->proven.name;
    CHECK(name == (level == base::kRulesLevel ? "" : "carol"));
  }
}
