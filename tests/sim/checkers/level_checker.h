// Oracle over feature levels (M2): the log has no command that one of its readers can't know.
#pragma once

#include <map>

#include "lockcore/base/config.h"
#include "lockcore/base/log_row.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class LevelChecker {
 public:
  explicit LevelChecker(World& world) : world_(world) {}
  // A process of this node begins, of a build that knows this level.
  void on_started(base::NodeId node, base::FeatureLevel level);
  // A node hands this entry to its writer: one that raises the cell's level asks for members who
  // have all run a build that knows it.
  void on_written(const base::Entry& entry);
  // Chosen, while the cell used this level.
  void on_chosen(const base::Entry& entry, base::FeatureLevel level);
  // A node goes on after it applied a slot of this level.
  void on_applied(base::NodeId node, base::FeatureLevel level);

 private:
  struct Node {
    base::FeatureLevel now, highest;
  };
  World& world_;
  std::map<base::NodeId, Node> nodes_;
  base::FeatureLevel raised_ = base::kFirstLevel;  // looked at through here
};

}  // namespace holdfast::sim
