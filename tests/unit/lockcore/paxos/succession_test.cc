// The end of a cell of which another one was made.
#include <doctest/doctest.h>

#include "lockcore/base/kinship.h"
#include "tests/unit/lockcore/paxos/cell.h"

using namespace holdfast;
using namespace holdfast::paxos;
using namespace holdfast::paxos::test;

namespace {

constexpr base::NodeId kMember{1};

const std::string kSpareMachine = "spare:7420";

// What node 2 does when this node answers in the place of node 1.
Effects meet(Cell& cell, Hello peer, base::NodeId member = kMember) {
  Effects fx;
  if (peer.dialled.empty()) peer.dialled = address(member.value);
  cell[2].on_cell_ahead(member, peer, cell.now(), fx);
  return fx;
}

// Of a cell that was forced on node 1.
Hello forced(Cell& cell) {
  Hello hello = cell[1].hello();
  hello.cell = {4711};
  hello.promised = {1, kMember};
  return hello;
}

// Of a cell that was restored from a backup of a node that is no member now.
Hello restored(Cell& cell, const std::string& dialled) {
  Hello hello = cell[1].hello();
  hello.cell = base::descendant_of(hello.cell, uint64_t{4711} << 32);
  hello.incarnation = {uint64_t{9} << 32};
  hello.promised = {1, kMember};
  hello.dialled = dialled;
  return hello;
}

// Node 1 leads, and all nodes apply and record the change.
void change_members(Cell& cell, const std::function<void(base::Config&)>& change) {
  cell.elect(1);
  base::Config next = cell[1].config();
  next.version = next.version.next();
  change(next);
  cell.reconfigure(1, next);
  cell.settle();
  REQUIRE(cell[2].config().version == next.version);
  for (uint64_t id = 1; id <= cell.size(); ++id) cell.record(id);
}

}  // namespace

TEST_CASE("paxos: a node ends for good when it meets the cell that was made of its own") {
  Cell cell(3);
  Hello peer = forced(cell);
  SUBCASE("on a node that was forced") {}
  SUBCASE("on one that was restored") {
    peer.incarnation = base::descendant_of(cell[3].hello().incarnation, 0x1234'5678'9abc'def0);
    CHECK(peer.incarnation != cell[3].hello().incarnation);
  }
  SUBCASE("through two generations") {
    const auto child = base::descendant_of(cell[3].hello().incarnation, 1);
    peer.incarnation = base::descendant_of(child, 2);
  }
  SUBCASE("from the backup of a node that was replaced since") {
    peer = restored(cell, address(1));
  }
  const Effects fx = meet(cell, peer);
  REQUIRE(fx.fatal);
  REQUIRE_FALSE(fx.writes.empty());
  CHECK(fx.writes.back().disk_lost == fx.fatal);
}

TEST_CASE("paxos: whatever else answers in a member's place ends nothing") {
  // Why: a cell that ends by mistake doesn't come back.
  Cell cell(3);
  Hello peer = forced(cell);
  base::NodeId member = kMember;
  SUBCASE("a cell that has nothing to do with ours") {
    peer.cell.value += uint64_t{1} << 41;
    peer.incarnation.value += uint64_t{1} << 40;
  }
  SUBCASE("our own cell") {
    peer.cell = cell[2].config().cell;
  }
  SUBCASE("a node that has no cell yet") {
    peer.founding = base::FoundingState::kEmpty;
  }
  SUBCASE("a founder that has never voted") {
    peer.promised = {};
  }
  SUBCASE("somebody in nobody's place") {
    member = {9};
  }
  const Effects fx = meet(cell, peer, member);
  CHECK_FALSE(fx.fatal);
  CHECK(fx.writes.empty());
}

TEST_CASE("paxos: a test restore ends nothing at an address where the member never answered") {
  Cell cell(3);
  base::NodeId member{4};
  SUBCASE("a learner that never came") {
    change_members(cell, [](base::Config& next) {
      next.members.push_back({{4}, {}, kSpareMachine, false});
    });
  }
  SUBCASE("a learner that named the wrong address") {
    change_members(cell, [](base::Config& next) {
      next.members.push_back({{4}, {1004}, kSpareMachine, false});
    });
  }
  SUBCASE("a voter that was given the wrong address") {
    member = {3};
    change_members(cell, [](base::Config& next) { next.members[2].address = kSpareMachine; });
  }
  const Hello drill = restored(cell, kSpareMachine);
  CHECK_FALSE(meet(cell, drill, member).fatal);
  cell.restart(2);  // before log.db has the change
  CHECK_FALSE(meet(cell, drill, member).fatal);
  cell.settle();
  REQUIRE(cell.node(2).disk.log.config.version == cell[2].config().version);
  cell.restart(2);
  CHECK_FALSE(meet(cell, drill, member).fatal);
}

TEST_CASE("paxos: the heir of a member that moved counts where that member last answered") {
  Cell cell(3);
  SUBCASE("the cell was told") {
    change_members(cell, [](base::Config& next) { next.members[2].address = kSpareMachine; });
  }
  SUBCASE("the cell was never told") {}
  Hello moved = cell[3].hello();
  moved.dialled = kSpareMachine;
  REQUIRE_FALSE(cell.greet(2, moved));
  cell.settle();
  cell.restart(2);
  CHECK_FALSE(meet(cell, restored(cell, address(3)), {3}).fatal);
  CHECK(meet(cell, restored(cell, kSpareMachine), {3}).fatal);
}
