// Oracle: what a new cell begins with that is made of what an older one left (S5). By the
// simple model of the old one, keys without a lease, counters and rules are there, and nothing
// else; its id is new, and so are its slots, and its revisions are above every token that any cell
// before it granted.
#pragma once

#include <set>

#include "tests/sim/disk.h"
#include "tests/sim/world.h"
#include "tests/unit/lockcore/locks/simple_model.h"

namespace holdfast::sim {

class HeirChecker {
 public:
  explicit HeirChecker(World& world) : world_(world) {}
  struct Old {
    const locks::SimpleModel& model;  // with all that the new cell is made of
    base::Slot last_slot;             // of the log from which it is made
    base::Token newest;               // of all cells before the new one
    base::Revision least;             // that the operator named
    base::FeatureLevel level;         // which its commands and rows may be of
  };
  // A node of the new cell has this directory.
  void on_made(base::NodeId node, const Directory& found, const Old& old);
  // A cell with this id has lived.
  void on_lived(base::CellId cell) { lived_.insert(cell); }

 private:
  void check_log(const base::RecoveredLog& log, base::NodeId node);
  void check_state(const base::StateRows& rows, const Old& old);
  void fail(const std::string& what);

  World& world_;
  std::set<base::CellId> lived_;
};

}  // namespace holdfast::sim
