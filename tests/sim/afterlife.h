// Afterlife: what an operator makes of a cell that has ended. A backup of it is restored into the
// directories of one or three nodes, or one of its nodes goes on alone (--force-new-cell); and what
// comes of that lives, ends, and leaves something too. So one backup is restored twice, also when
// the cell that it gave was itself backed up and restored meanwhile, and nodes come back that were
// behind, or that nobody told of their cell's end.
//
// The new directories are made by the code that does it for operators, on the disk in memory of the
// store's tests. In the same world and true time the new cell has clients, faults and oracles of
// its own; but what guards the resource (fence_checker) has seen all that was before.
#pragma once

#include <memory>
#include <vector>

#include "tests/sim/checkers/heir_checker.h"
#include "tests/sim/life.h"

namespace holdfast::sim {

class Afterlife {
 public:
  Afterlife(World& world, const Options& options);
  // Keeps what this cell has on its disks at some moments of its life.
  void watch(Life& life);
  // When that is over: the lives that follow, as many as the options say.
  void run(Totals& totals);

 private:
  // The disks that somebody could go on from, as they were at some moment.
  struct Legacy {
    Life* life;
    std::vector<std::unique_ptr<Disk>> disks;
  };
  struct Made;

  int64_t between(int64_t low, int64_t high) {
    return static_cast<int64_t>(
        random_.between(static_cast<uint64_t>(low), static_cast<uint64_t>(high)));
  }
  void keep(Life& life);
  const Legacy* choose_legacy();
  uint64_t draw_wall_clock();
  base::Revision draw_least_revision();
  Made go_on_alone(const Disk& disk);
  Made restore(const Disk& disk, uint32_t nodes);
  std::unique_ptr<Life> make_heir(const Legacy& legacy);
  void add_stranger(Beginning& beginning, Faults& faults);
  std::vector<Survivor> survivors(const Options& next);

  World& world_;
  const Options& options_;
  base::Random random_;
  HeirChecker heirs_;
  std::vector<Legacy> legacies_;
  size_t last_legacy_ = 0;  // what the newest cell was made of
  int64_t wait_ms_ = 0;
  base::Revision least_;  // that the operator names for it; 0: none
  Life* newest_ = nullptr;
  std::vector<std::unique_ptr<Life>> lives_;  // but the first
};

}  // namespace holdfast::sim
