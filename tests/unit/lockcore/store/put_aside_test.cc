// A cell that gives way: whenever the process or the power fails meanwhile, the next start finds
// the old cell whole, in one place or the other, and knows how far its revisions went.
#include <doctest/doctest.h>

#include "lockcore/store/new_cell.h"
#include "lockcore/store/put_aside.h"
#include "tests/unit/lockcore/store/fault_disk.h"
#include "tests/unit/lockcore/store/samples.h"

using namespace holdfast;
using namespace holdfast::store_test;

namespace {

const std::string kAsideDir = "/node";
constexpr base::CellId kOldCell{0xabc};
constexpr base::Revision kGivenOut{57};
constexpr uint64_t kNewIncarnation = 4711;

std::unique_ptr<store::LogDb> open_log_in(FaultDisk& disk, const std::string& dir, uint64_t node,
                                          uint64_t new_incarnation = kNewIncarnation) {
  return std::make_unique<store::LogDb>(dir, base::NodeId{node}, base::Incarnation{new_incarnation},
                                        "", disk);
}

// Node 1 is a cell of its own.
void live_before_giving_way(FaultDisk& disk) {
  const auto log = open_log_in(disk, kAsideDir, 1, 1);
  store::StateDb state(kAsideDir, log->state_file(), log->incarnation(), disk);
  base::LogWrite found;
  found.config = base::Config{kOldCell, {1}, {{{1}, log->incarnation(), "a:1", true}}};
  found.founding = base::FoundingState::kFounded;
  write_one(*log, found);
  write_one(*log, entry_write(1, "v"));
  base::StateWrite record;
  record.meta.applied = {1};
  record.meta.revision = kGivenOut;
  state.write(record);
  state.checkpoint();
  log->checkpoint();
}

bool is_founded(FaultDisk& disk, const std::string& dir, uint64_t node) {
  return open_log_in(disk, dir, node)->recover({1}).founding == base::FoundingState::kFounded;
}

// What the next start does: node 2 has this directory now.
void start(FaultDisk& disk) {
  CHECK(store::finish_putting_aside(kAsideDir, disk) <= kGivenOut);
  if (disk.exists(kAsideDir + "/log.db")) {
    REQUIRE(is_founded(disk, kAsideDir, 1));  // nothing had happened yet
    store::put_aside(kAsideDir, kOldCell, kGivenOut, disk);
  }
  CHECK(store::finish_putting_aside(kAsideDir, disk) == kGivenOut);
  const auto log = open_log_in(disk, kAsideDir, 2);
  CHECK(log->incarnation().value == kNewIncarnation);
  CHECK(log->recover({}).founding == base::FoundingState::kEmpty);
  const std::string aside = kAsideDir + "/gave-way-0000000000000abc";
  CHECK(is_founded(disk, aside, 1));
  store::StateDb state(aside, "state.db", base::Incarnation{1}, disk);
  CHECK(state.load().meta.revision == kGivenOut);
}

// Every moment before the disk changes, and what is there when it fails then.
std::vector<DiskImage> moments_of(FaultDisk& disk, const std::function<void()>& act) {
  std::vector<DiskImage> moments;
  disk.before_change([&] { moments.push_back(disk.image()); });
  act();
  disk.before_change(nullptr);
  moments.push_back(disk.image());
  return moments;
}

void check_moments(const std::vector<DiskImage>& moments,
                   const std::function<void(FaultDisk&)>& check) {
  base::Random random(5);
  for (size_t i = 0; i < moments.size(); ++i) {
    CAPTURE(i);
    FaultDisk killed(moments[i]);
    check(killed);
    for (const Keep keep : {Keep::kNothing, Keep::kEverything, Keep::kSectors}) {
      DiskImage image = moments[i];
      image.lose_power(keep, random);
      FaultDisk disk(image);
      check(disk);
    }
  }
}

}  // namespace

TEST_CASE(
    "put aside: a crash at any moment leaves the old cell whole, and the next start goes on") {
  FaultDisk disk;
  live_before_giving_way(disk);
  const auto moments =
      moments_of(disk, [&] { store::put_aside(kAsideDir, kOldCell, kGivenOut, disk); });
  CHECK(moments.size() > 10);
  check_moments(moments, start);
}

TEST_CASE("put aside: what is put back may give way again") {
  FaultDisk disk;
  live_before_giving_way(disk);
  const std::string first = store::put_aside(kAsideDir, kOldCell, kGivenOut, disk);
  live_before_giving_way(disk);
  CHECK(store::put_aside(kAsideDir, kOldCell, {58}, disk) == first + "-2");
  CHECK(store::finish_putting_aside(kAsideDir, disk).value == 58);
}

TEST_CASE("put aside: a note that can't be read is no small revision") {
  FaultDisk disk;
  live_before_giving_way(disk);
  store::put_aside(kAsideDir, kOldCell, kGivenOut, disk);
  disk.overwrite(kAsideDir + "/gave-way", 9, "x");
  CHECK(refusal_of([&] {
          store::finish_putting_aside(kAsideDir, disk);
        }).says("remove it and start"));
}

TEST_CASE("founding above: a crash leaves a node without a cell, or one with the whole record") {
  const base::Config config{{7}, {1}, {{{2}, {kNewIncarnation}, "a:1", true}}};
  FaultDisk disk;
  { const auto log = open_log_in(disk, kAsideDir, 2); }
  const auto moments = moments_of(disk, [&] {
    const auto log = open_log_in(disk, kAsideDir, 2);
    store::found_above(kAsideDir, *log, config, kGivenOut, disk);
  });
  bool founded = false;
  check_moments(moments, [&](FaultDisk& left) {
    const auto log = open_log_in(left, kAsideDir, 2);
    store::StateDb state(kAsideDir, log->state_file(), log->incarnation(), left);
    const base::StateRows rows = state.load();
    const base::RecoveredLog recovered = log->recover(rows.meta.applied);
    founded = recovered.founding != base::FoundingState::kEmpty;
    CHECK(rows.meta.revision == (founded ? kGivenOut : base::Revision{}));
    CHECK(rows.meta.applied.value == (founded ? 1 : 0));
    CHECK(recovered.first_retained.value == (founded ? 2 : 1));
    if (founded) CHECK(recovered.config == config);
  });
  CHECK(founded);
}
