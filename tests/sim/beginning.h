// How a cell begins that is made of what an older one left: what its nodes find on their disks, and
// what the oracles know of it.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "lockcore/base/config.h"
#include "lockcore/base/state_rows.h"
#include "tests/sim/checkers/fence_checker.h"
#include "tests/sim/disk.h"
#include "tests/sim/survivor.h"
#include "tests/unit/lockcore/locks/simple_model.h"

namespace holdfast::sim {

struct Oracles;

struct Beginning {
  // A node that comes back with the disk of an older cell, and who watched it there.
  struct Stranger {
    std::unique_ptr<Disk> disk;
    Oracles& oracles;
  };

  base::Config config;
  base::StateRows rows;       // the same on all disks
  locks::SimpleModel model;   // what they should be
  const FenceChecker& fence;  // that of the cell before
  std::map<base::NodeId, Directory> directories;
  std::map<base::NodeId, Stranger> strangers;
  std::vector<Survivor> survivors;  // of the clients of the cell before
  int64_t wait_ms = 0;              // that the operator has asked for
};

}  // namespace holdfast::sim
