// What a node says falls back when it restarts (docs/internals/protocol.md). Whoever counted on
// more of it than is on its disk would choose a second value, or wait for what nobody has any more.
#include <doctest/doctest.h>

#include "tests/unit/lockcore/paxos/cell.h"

using namespace holdfast;
using namespace holdfast::paxos;
using namespace holdfast::paxos::test;
using base::Ballot;
using base::Confirm;
using base::NodeId;
using base::Slot;

namespace {

const Ballot kOlder{1, NodeId{3}};

// Promises come in parts of two rows.
Options small_parts() {
  Options options = Cell::at_once();
  options.message_bytes = 70;
  return options;
}

// Node 2 knows slots 1 to 3 chosen, and node 1 nothing of them. Behind them node 2 has accepted
// more. Node 3, which led, is gone, and node 1 asks to lead.
Cell asked_by_1(const Options& options) {
  Cell cell(3, Cell::Start::kFounded, 1, options);
  std::vector<base::Entry> rows;
  for (uint64_t slot = 1; slot <= 8; ++slot) {
    rows.push_back(entry(slot, kOlder, "v" + std::to_string(slot)));
  }
  for (const uint64_t id : {2, 3}) {
    cell.say(3, id, Accept{kOlder, rows, Slot{3}, Confirm{1}});
    cell.flush(id);
  }
  cell.drop_if(everything);
  REQUIRE(cell[2].chosen_upto() == Slot{3});
  cell.crash(3);
  cell.ask_to_lead(1);
  cell.deliver_if(is<Probe>());
  cell.deliver_if(is<ProbeReply>());
  cell.flush(1);
  return cell;
}

void finish_election(Cell& cell) {
  for (int i = 0; i < 60 && cell[1].role() != Role::kLeader; ++i) {
    cell.settle();
    cell.pass(25);
    cell.tick_due();
  }
  REQUIRE(cell[1].role() == Role::kLeader);
  cell.announce(1);
  cell.settle();
}

}  // namespace

TEST_CASE("paxos: a node that restarts between two parts of its promise tells all of it again") {
  // The first part leaves out what it knew to be chosen. The new process doesn't know that, and
  // would tell only what follows: no-ops were chosen in place of slots 1 to 3.
  Cell cell = asked_by_1(small_parts());
  cell.deliver_if(is<Prepare>());
  cell.flush(2);
  REQUIRE(cell.find<Promise>(2, 1)->chosen_upto == Slot{3});
  REQUIRE(cell.find<Promise>(2, 1)->next);
  cell.deliver_if(is<Promise>());
  cell.drop_if(everything);
  cell.restart(2);
  REQUIRE(cell[2].chosen_upto() == Slot{});
  finish_election(cell);
  for (uint64_t slot = 1; slot <= 8; ++slot) {
    CHECK(cell.value_at(1, slot) == "v" + std::to_string(slot));
  }
}

TEST_CASE("paxos: a whole promise is asked for again if nobody can tell what it left out") {
  // It says "chosen through 3", and the process that could have told these slots is gone: the
  // candidate asked it in vain for them until it gave up.
  Cell cell = asked_by_1(Cell::at_once());
  const Ballot ballot = cell[1].ballot();
  cell.deliver_if(is<Prepare>());
  cell.flush(2);
  REQUIRE_FALSE(cell.find<Promise>(2, 1)->next);
  cell.deliver_if(is<Promise>());
  REQUIRE(cell.find<Fetch>(1, 2) != nullptr);
  cell.restart(2);
  cell.settle();
  CHECK(cell[1].role() == Role::kLeader);
  CHECK(cell[1].ballot() == ballot);
  CHECK(*cell.row(1, 2)->value == "v2");
}

TEST_CASE("paxos: of what the parts of a promise say is chosen the greatest counts") {
  // Though no hello told of another process: what was chosen once is chosen.
  Cell cell = asked_by_1(small_parts());
  const Ballot ballot = cell[1].ballot();
  cell.drop_if(everything);
  cell.say(2, 1, Promise{ballot, Slot{1}, Slot{3}, {entry(4, kOlder, "v4")}, Slot{1}, Slot{5}});
  cell.say(2, 1, Promise{ballot, Slot{1}, Slot{1}, {entry(5, kOlder, "v5")}, Slot{5}, {}});
  CHECK(cell[1].role() == Role::kCandidate);
  REQUIRE(cell.find<Fetch>(1, 2) != nullptr);
  CHECK(cell.find<Fetch>(1, 2)->to == Slot{3});
}

TEST_CASE("paxos: a node that has restarted answers once before it counts as answering") {
  // Its former process did, a moment ago. The new one may have found damage, and vote no more.
  Cell cell(3);
  cell.elect(1);
  cell.propose(1, "x");
  cell.settle();
  const auto view_of_2 = [&cell] {
    for (const Replica::PeerView& view : cell[1].peers()) {
      if (view.node == NodeId{2}) return view;
    }
    return Replica::PeerView{};
  };
  REQUIRE(view_of_2().heard_at != base::kNever);
  cell.restart(2);
  CHECK(view_of_2().heard_at == base::kNever);
  CHECK(view_of_2().applied == Slot{});
  cell.pass(51);
  cell.tick(1);
  cell.settle();
  CHECK(view_of_2().heard_at != base::kNever);
}

TEST_CASE("paxos: the parts of a snapshot come from one process") {
  // Another one may have the same slot in a file with other pages.
  Cell cell(3);
  const Ballot ballot{3, NodeId{1}};
  cell.say(1, 3, Heartbeat{ballot, Slot{500}, Confirm{1}});
  cell.say(1, 3, FetchReply{Slot{1}, Slot{400}, Slot{500}, {}});
  const auto bytes = std::make_shared<const std::string>(10, 'x');
  base::SnapshotPart part{7, Slot{450}, 100, 0, bytes, 0};
  part.checksum = checksum_of(part);
  cell.say(1, 3, SnapshotReply{0, part});
  REQUIRE(cell.find<SnapshotFetch>(3, 1) != nullptr);
  cell.drop_if(everything);
  cell.restart(1);
  cell.turn(3);
  REQUIRE(cell.find<SnapshotFetch>(3, 1) != nullptr);
  CHECK(cell.find<SnapshotFetch>(3, 1)->id == 0);
}
