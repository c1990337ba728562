// Drill: a backup of the living cell, restored on a spare machine as a test and left running. An
// operator then names that machine as a member's address. The cell must serve on (S5).
#pragma once

#include <memory>
#include <string>

#include "tests/sim/cluster.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class Drill {
 public:
  // Listens at drill_address(member) until `until`, in true time. It has the id of a founder.
  Drill(World& world, Cluster& cluster, base::NodeId member, int64_t until);

 private:
  void restore(const Disk& disk);
  void lead();
  void answer_dials();
  void answer(node::Node& dialler, base::Instant now, node::Effects& fx);

  World& world_;
  Cluster& cluster_;
  const base::NodeId member_;
  const int64_t until_;
  base::Random random_;
  std::unique_ptr<node::Node> node_;  // null: no node had a state to back up
};

}  // namespace holdfast::sim
