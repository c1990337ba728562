// Whom the leader asks at once, and what the others get instead.
#include <doctest/doctest.h>

#include "tests/unit/lockcore/paxos/cell.h"

using namespace holdfast;
using namespace holdfast::paxos;
using namespace holdfast::paxos::test;
using base::Confirm;

namespace {

constexpr int kHeartbeatsPreferred = 20;  // then the preferred quorum is chosen anew

void heartbeat(Cell& cell) {
  cell.pass(50);
  cell.tick(1);
  cell.settle();
}

// Node 1 leads, and node 2 is preferred.
Cell thrifty_cell(size_t voters = 3) {
  Cell cell(voters, Cell::Start::kFounded, 1, Options{});
  cell.elect(1);
  for (int i = 0; i < kHeartbeatsPreferred; ++i) heartbeat(cell);
  cell.propose(1, "who is quick?");
  REQUIRE(cell.count<Accept>() == voters - 1);
  cell.flush(1);
  for (uint64_t id = 2; id <= voters / 2 + 1; ++id) {
    cell.deliver_if(is<Accept>(1, id));
    cell.flush(id);
  }
  cell.settle();
  REQUIRE(cell.mail.empty());
  return cell;
}

uint64_t last_slot(Cell& cell) {
  return cell[1].chosen_upto().value;
}

}  // namespace

TEST_CASE("paxos: a proposal goes to a quorum at once, and to the others in bulk") {
  // Why: in a cell of three every commit would cost a third more messages and fsyncs than it needs.
  Cell cell = thrifty_cell();
  for (int i = 0; i < 5; ++i) {
    cell.propose(1, "x");
    CHECK(cell.count<Accept>(1, 2) == 1);
    CHECK(cell.count<Accept>(1, 3) == 0);
    cell.settle();
  }
  const uint64_t chosen = last_slot(cell);
  CHECK(cell.node(1).applied.size() == chosen);
  cell.pass(5);
  cell.tick_due();  // some of it came after the first
  CHECK(cell.count<Accept>() == 0);
  cell.pass(5);
  cell.tick_due();
  CHECK(cell.count<Accept>(1, 2) == 0);
  REQUIRE(cell.count<Accept>(1, 3) == 1);
  CHECK(cell.find<Accept>(1, 3)->entries.size() == 5);
  CHECK(cell.find<Accept>(1, 3)->chosen_upto.value == chosen);
  cell.settle();
  CHECK(cell.node(3).applied.size() == chosen);
}

TEST_CASE("paxos: while more is proposed deferred voters wait until the next heartbeat") {
  // Why: serving it costs the processors and disks of a busy cell something each time.
  Cell cell = thrifty_cell();
  bool overlap = false;  // one is always under way, or there are gaps between them
  SUBCASE("one after the other") {}
  SUBCASE("overlapping") {
    overlap = true;
  }
  int proposals = 0;
  while (cell.count<Accept>(1, 3) == 0 && proposals < 100) {
    if (overlap) cell.settle();
    cell.propose(1, "x");
    if (!overlap) cell.settle();
    ++proposals;
    cell.pass(1);
    cell.tick_due();
  }
  CHECK(proposals == 50);
  CHECK(cell.find<Accept>(1, 3)->entries.size() == 50);
}

TEST_CASE("paxos: a quorum stays preferred for some heartbeats, and then the fastest is") {
  // Why: each change moves the work of every commit to another process and disk.
  Cell cell = thrifty_cell();
  for (int i = 1; i < kHeartbeatsPreferred; ++i) heartbeat(cell);
  cell.propose(1, "x");
  CHECK(cell.count<Accept>() == 1);
  CHECK(cell.count<Accept>(1, 2) == 1);
  cell.settle();
  heartbeat(cell);
  cell.propose(1, "y");
  CHECK(cell.count<Accept>() == 2);
  cell.flush(1);
  cell.deliver_if(is<Accept>(1, 3));
  cell.flush(3);
  cell.settle();
  cell.propose(1, "z");
  CHECK(cell.count<Accept>() == 1);
  CHECK(cell.count<Accept>(1, 3) == 1);
}

TEST_CASE("paxos: of five voters two are asked beside the leader") {
  Cell cell = thrifty_cell(5);
  cell.propose(1, "x");
  CHECK(cell.count<Accept>() == 2);
  CHECK(cell.count<Accept>(1, 2) == 1);
  CHECK(cell.count<Accept>(1, 3) == 1);
  const uint64_t before = last_slot(cell);
  cell.settle();
  CHECK(last_slot(cell) == before + 1);
}

TEST_CASE("paxos: a preferred voter that is silent for the delay is replaced") {
  // Why: a stopped process keeps its links; it must cost a moment once, not one for every commit.
  Cell cell = thrifty_cell();
  const uint64_t before = last_slot(cell);
  cell.propose(1, "x");
  cell.drop_if(is<Accept>(1, 2));
  cell.settle();
  CHECK(last_slot(cell) == before);
  cell.pass(5);
  cell.tick_due();
  CHECK(cell.count<Accept>(1, 3) == 1);
  cell.settle();
  CHECK(last_slot(cell) == before + 1);
  cell.propose(1, "y");
  CHECK(cell.count<Accept>(1, 2) == 0);
  CHECK(cell.count<Accept>(1, 3) == 1);
  cell.settle();
  CHECK(last_slot(cell) == before + 2);
}

TEST_CASE("paxos: when a preferred voter loses its link the others are asked at once") {
  Cell cell = thrifty_cell();
  const uint64_t before = last_slot(cell);
  cell.propose(1, "x");
  cell.cut(1, 2);
  cell.tick_due();
  CHECK(cell.count<Accept>(1, 3) == 1);
  cell.settle();
  CHECK(last_slot(cell) == before + 1);
}

TEST_CASE("paxos: a confirm round goes to the preferred voters, and to all if they are silent") {
  Cell cell = thrifty_cell();
  Confirm wanted = cell.want_confirm(1);
  CHECK(cell.count<Heartbeat>(1, 2) == 1);
  CHECK(cell.count<Heartbeat>(1, 3) == 0);
  cell.settle();
  CHECK(cell[1].confirmed() >= wanted);
  cell.pass(5);
  cell.tick_due();
  cell.drop_if(is<ClockQuery>());
  CHECK(cell.mail.empty());  // the deferred voter lacks nothing

  wanted = cell.want_confirm(1);
  cell.drop_if(everything);
  cell.pass(5);
  cell.tick_due();
  CHECK(cell.count<Heartbeat>(1, 3) == 1);
  cell.settle();
  CHECK(cell[1].confirmed() >= wanted);
}

TEST_CASE("paxos: a heartbeat comes after the deferred entries, which saves a fetch") {
  Cell cell = thrifty_cell();
  cell.propose(1, "x");
  cell.settle();
  cell.pass(50);
  cell.tick(1);
  CHECK(cell.count<Accept>(1, 3) == 1);
  CHECK(cell.count<Heartbeat>(1, 3) == 1);
  cell.deliver_if(is<Accept>(1, 3));
  cell.deliver_if(is<Heartbeat>(1, 3));
  CHECK(cell.count<Fetch>() == 0);
  CHECK(cell.node(3).applied.size() == last_slot(cell));
}

TEST_CASE("paxos: a leader whose own disk is the slowest still asks no more than a quorum") {
  Cell cell = thrifty_cell();
  for (int i = 0; i < kHeartbeatsPreferred; ++i) heartbeat(cell);
  cell.propose(1, "x");
  for (const uint64_t id : {3, 2}) {
    cell.deliver_if(is<Accept>(1, id));
    cell.flush(id);
    cell.deliver_if(is<Accepted>(id, 1));
  }
  cell.settle();
  cell.propose(1, "y");
  CHECK(cell.count<Accept>(1, 3) == 1);  // it was the first
  CHECK(cell.count<Accept>(1, 2) == 0);
}

TEST_CASE("paxos: no more is deferred than a message can take") {
  // Why: a burst above the socket's buffers, every few milliseconds, would make it a laggard.
  Cell cell = thrifty_cell();
  cell.propose(1, std::string(200 * 1024, 'x'));
  CHECK(cell.count<Accept>(1, 3) == 0);
  cell.propose(1, std::string(200 * 1024, 'y'));
  REQUIRE(cell.count<Accept>(1, 3) == 1);
  CHECK(cell.find<Accept>(1, 3)->entries.size() == 2);
}

TEST_CASE("paxos: a voter that comes back gets what it missed while it was deferred") {
  Cell cell = thrifty_cell();
  cell.propose(1, "x");
  cell.settle();
  cell.cut(1, 3);
  cell.propose(1, "y");
  cell.settle();
  cell.pass(5);
  cell.tick_due();
  CHECK(cell.count<Accept>(1, 3) == 0);
  cell.link(1, 3);
  cell.settle();
  CHECK(cell.node(3).applied.size() == last_slot(cell));
}
