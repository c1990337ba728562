// A cell of one from what a node of an old cell has (--force-new-cell): whenever the process is
// killed or the power fails meanwhile, the directory is the old cell's as it was, or the new one's.
#include <doctest/doctest.h>

#include <vector>

#include "lockcore/store/new_cell.h"
#include "tests/unit/lockcore/store/fault_disk.h"
#include "tests/unit/lockcore/store/samples.h"

using namespace holdfast;
using namespace holdfast::store_test;

namespace {

constexpr const char* kForcedDir = "/node";
constexpr base::CellId kLostCell{44}, kNewCell{55};

std::unique_ptr<store::LogDb> open_forced_log(FaultDisk& disk) {
  return std::make_unique<store::LogDb>(kForcedDir, base::NodeId{1}, kIncarnation, "", disk);
}

// Slots 1 to 9 are accepted and 6 of them recorded; node 2 was heard of.
void live_before_forcing(FaultDisk& disk) {
  const auto log = open_forced_log(disk);
  base::LogWrite founding;
  founding.founding = base::FoundingState::kFounded;
  founding.config = {kLostCell, {1}, {{{1}, kIncarnation, "a:1"}, {{2}, {78}, "b:1"}}, {}, {1}};
  founding.peers = {{{2}, 40, 41, {3, {2}}, {9}}};
  write_one(*log, founding);
  for (uint64_t slot = 1; slot <= 9; ++slot) write_one(*log, entry_write(slot, "v"));
  store::StateDb state(kForcedDir, log->state_file(), kIncarnation, disk);
  base::StateWrite record;
  record.meta.applied = {6};
  state.write(record);
  state.checkpoint();
}

void force(FaultDisk& disk) {
  const auto log = open_forced_log(disk);
  store::NewCell cell;
  cell.config = {kNewCell, {1}, {{{1}, kIncarnation, "a:1"}}, {}, {1}};
  cell.applied = {10};
  cell.revision = {9'000'000};
  cell.unrecorded.meta.applied = {9};  // nobody is left who could say that it wasn't chosen
  store::found_from(std::string(kForcedDir) + "/" + log->state_file(), kForcedDir, *log, cell,
                    disk);
}

// What a start finds: the cell, after checking that all of it is that one's.
base::CellId found_by_start(DiskImage image) {
  FaultDisk disk(std::move(image));
  const auto log = open_forced_log(disk);
  store::StateDb state(kForcedDir, log->state_file(), kIncarnation, disk);
  const base::Slot applied = state.load().meta.applied;
  const base::RecoveredLog recovered = log->recover(applied);
  const bool is_new = recovered.config.cell == kNewCell;
  CHECK(recovered.damage == "");
  CHECK(applied == base::Slot{is_new ? 10u : 6u});
  CHECK(recovered.peers.size() == (is_new ? 0 : 1));
  CHECK(log->read({1}, {100}, SIZE_MAX).size() == (is_new ? 0 : 9));
  return recovered.config.cell;
}

}  // namespace

TEST_CASE("forced cell: interrupted at any moment, the directory is one cell's or the other's") {
  FaultDisk disk;
  live_before_forcing(disk);
  std::vector<DiskImage> moments;
  disk.before_change([&] { moments.push_back(disk.image()); });
  force(disk);
  disk.before_change(nullptr);
  CHECK(found_by_start(disk.image()) == kNewCell);
  base::Random random(3);
  size_t of_the_old = 0;
  for (DiskImage& moment : moments) {
    of_the_old += found_by_start(moment) == kLostCell;
    moment.lose_power(Keep::kNothing, random);
    found_by_start(std::move(moment));
  }
  CHECK(of_the_old > 20);
}

TEST_CASE("forced cell: on a disk that fills up, the node can go back to the old cell") {
  for (uint64_t n = 1;; ++n) {
    FaultDisk disk;
    live_before_forcing(disk);
    disk.fail_at(n, FaultDisk::Fault::kFull);
    const Refused refused = refusal_of([&] { force(disk); });
    const bool is_over = !disk.has_failed();
    disk.fail_never();
    if (refused.thrown) CHECK(found_by_start(disk.image()) == kLostCell);
    if (!is_over) continue;
    CHECK_FALSE(refused.thrown);
    CHECK(n > 20);
    break;
  }
}
