// A client stays in the cell that it was given, whoever answers at the members' addresses.
#include "tests/unit/bindings/client/script.h"

namespace holdfast::client {

namespace {

constexpr uint64_t kOwnCell = 1;
constexpr uint64_t kOtherCell = 2;

// The client is given "tunnel:1", which is node 1. Dialled directly, "a:1" and "b:1" are the nodes
// of another cell with the same ids.
struct Lookalike {
  void answer() {
    s.accept_all();
    for (const Script::Sent& one : std::vector<Script::Sent>(s.sent)) {
      const std::string address = s.address_of(one.connection);
      const bool is_own = address == "tunnel:1" || s.detours.contains(one.connection);
      const auto* question = std::get_if<StatusRequest>(&one.body);
      CHECK((is_own || (question != nullptr && !question->verify)));
      if (question == nullptr) continue;
      verified += question->verify;
      StatusResponse status;
      status.cell = is_own ? kOwnCell : kOtherCell;
      status.node = {.id = address == "b:1" ? 2u : 1u, .role = "reached"};
      status.leader = leader;
      status.leader_address = leader == 1 ? "a:1" : "b:1";
      status.active = status.node.id == leader;
      status.ballot = {leader, {leader}};
      status.members = {{1, "a:1"}, {2, "b:1"}};
      s.respond(one.request, status);
    }
  }
  void run(bool has_detours = true) {
    for (int i = 0; i < 30; ++i) {
      for (const auto& [connection, address] : std::vector(s.connecting)) {
        if (!has_detours && s.detours.contains(connection)) s.refuse(address);
      }
      answer();
      s.advance(20);
    }
  }
  void describe() {
    s.with([&](Effects& fx) { s.core.read(1, DescribeRequest{"l"}, s.now, fx); });
  }

  Script s{{"tunnel:1"}, 500};
  uint64_t leader = 2;
  int verified = 0;
};

}  // namespace

TEST_CASE_FIXTURE(Lookalike,
                  "own cell: a leader at another cell's address is reached by a detour") {
  describe();
  SUBCASE("named by a follower") {}
  SUBCASE("named by a former leader's refusal") {
    leader = 1;
    answer();
    leader = 2;
    s.respond(s.find<DescribeRequest>().request, not_leader("b:1"));
  }
  for (int i = 0; i < 20 && s.count<DescribeRequest>() == 0; ++i) {
    s.advance(20);
    answer();
  }
  CHECK(s.detours.contains(s.find<DescribeRequest>().connection));
}

TEST_CASE_FIXTURE(Lookalike, "own cell: without a detour the call fails, and names the stranger") {
  // Why: nodes of the first release pass no calls on.
  describe();
  run(/*has_detours=*/false);
  REQUIRE(s.failure(1) == Code::unavailable);
  CHECK(std::get<Failure>(s.outcome(1)).message.find("another cell (0000000000000002) answers") !=
        std::string::npos);
}

TEST_CASE_FIXTURE(Lookalike, "own cell: a survey shows and verifies the given cell alone") {
  s.with([&](Effects& fx) { s.core.status(1, s.now, fx, {.verify = true}); });
  bool has_detours = true;
  SUBCASE("by a detour") {}
  SUBCASE("without one") {
    has_detours = false;
  }
  run(has_detours);
  const auto& cell = std::get<CellStatus>(s.outcome(1));
  CHECK(cell.cell == cell_text(kOwnCell));
  CHECK(cell.others.empty());
  REQUIRE(cell.nodes.size() == 2);
  CHECK(cell.nodes[1].role == (has_detours ? "reached" : "unreachable"));
  CHECK(cell.nodes[1].away.starts_with("another cell") == !has_detours);
  CHECK(verified == (has_detours ? 2 : 1));
}

TEST_CASE("own cell: a leader at whose address another member answers is sought both ways") {
  // Why: the two have swapped their addresses, or the tunnel has the leader's address on this side.
  Script s({"b:1"});
  s.with([&](Effects& fx) { s.core.read(1, DescribeRequest{"l"}, s.now, fx); });
  s.accept_all();
  StatusResponse follower{.node = {.id = 1}, .cell = 1, .leader = 2, .leader_address = "b:1"};
  follower.members = {{1, "a:1"}, {2, "b:1"}, {3, "c:1"}};
  s.respond(s.find<StatusRequest>().request, follower);
  s.advance(60);
  std::map<std::string, bool> is_detour;
  for (const auto& [id, address] : s.connecting) is_detour[address] = s.detours.contains(id);
  CHECK(is_detour == std::map<std::string, bool>{{"a:1", false}, {"b:1", true}, {"c:1", false}});
}

TEST_CASE("own cell: a new connection to a given node shows its cell before it gets a command") {
  // Why: after a restore, the old cell's ids of clients and leases are somebody else's there.
  Script s;
  const SessionId session = s.open_session();
  s.cut("c:1");
  s.acquire(2, session, std::nullopt);
  s.respond(s.find<locks::Acquire>().request, not_leader("c:1"));
  s.accept_all();
  CHECK(s.count<locks::Acquire>() == 0);
  s.answer_status("c:1", 2);
  CHECK(s.address_of(s.find<locks::Acquire>().connection) == "c:1");
}

}  // namespace holdfast::client
