// Logs what happened to the node in a turn: its notices, role changes and bootstrap progress.
#pragma once

#include <cstdint>
#include <string>

#include "lockcore/node/node.h"

namespace holdfast::daemon {

void tell_notices(const node::Effects& fx);

class NodeNews {
 public:
  void tell_role(const node::Node& node, const node::Effects& fx);
  void tell_founding(const paxos::Replica& replica, bool is_joining);
  // Counts every ballot that had a leader. Re-electing the same node counts: clients notice it too.
  uint64_t leader_changes() const { return leader_changes_; }
  // Counts only changes to a different leader. The first leader that this node sees doesn't count.
  uint64_t new_leaders() const { return new_leaders_; }

 private:
  uint64_t leader_changes_ = 0;
  uint64_t new_leaders_ = 0;
  base::Ballot last_led_;
  std::string told_role_;
  std::string told_waiting_for_;
  bool told_founded_ = false;
  bool is_handing_over_ = false;  // as of the last turn
};

}  // namespace holdfast::daemon
