// M2: builds that know different feature levels in one cell.
#include <doctest/doctest.h>

#include "tests/unit/lockcore/paxos/cell.h"

using namespace holdfast;
using namespace holdfast::paxos;
using namespace holdfast::paxos::test;

namespace {

constexpr base::FeatureLevel kOld{1}, kNew{2};

// Node 1 leads, and lets the cell use the new level.
void raise(Cell& cell) {
  cell.elect(1);
  base::Config next = cell[1].config();
  next.version = next.version.next();
  next.level = kNew;
  cell.reconfigure(1, next);
  cell.settle();
}

bool says_too_old(const std::optional<std::string>& fatal) {
  return fatal && fatal->find("uses feature level 2, and this holdfastd knows 1") != fatal->npos;
}

}  // namespace

TEST_CASE("paxos: a cell is founded with the least level of its nodes") {
  Cell cell(3, Cell::Start::kEmpty);
  cell.crash(3);
  cell.restart(1);
  cell.restart(2);
  cell.node(3).options.level = kOld;
  cell.restart(3);
  cell.settle();
  for (uint64_t id = 1; id <= 3; ++id) {
    REQUIRE(cell[id].founding() == base::FoundingState::kFounded);
    CHECK(cell[id].config().level == kOld);
  }
}

TEST_CASE("paxos: a node that runs an older build ends when the level is raised over its head") {
  // It was exchanged after the leader had looked. Going on it would meet commands of that level.
  Cell cell(3);
  cell.node(3).options.level = kOld;
  cell.restart(3);
  raise(cell);
  CHECK(says_too_old(cell.node(3).fatal));
  CHECK(cell[2].config().level == kNew);
}

TEST_CASE("paxos: a node that missed the raise is told at its hello, and comes back as a new one") {
  Cell cell(3);
  cell.crash(3);
  raise(cell);
  cell.node(3).options.level = kOld;
  cell.restart(3);
  CHECK(says_too_old(cell.node(3).fatal));
  cell.node(3).options.level = kNew;
  cell.restart(3);
  cell.settle();
  for (int i = 0; i < 10; ++i) {
    cell.pass(60);
    cell.tick_due();
    cell.settle();
  }
  CHECK_FALSE(cell.node(3).fatal);
  CHECK(cell[3].config().level == kNew);
}

TEST_CASE("paxos: a build that is older than its directory's cell doesn't start") {
  Cell cell(1);
  cell.crash(1);
  cell.node(1).disk.log.config.level = kNew;
  cell.node(1).options.level = kOld;
  cell.start(1);
  CHECK(says_too_old(cell.node(1).fatal));
}
