// The gate's view of its node: the access rules that the node has applied.
#pragma once

#include "lockcore/base/principal.h"
#include "lockcore/locks/lock_table.h"

namespace holdfast::daemon {

class NodeView {
 public:
  virtual const locks::LockTable& table() const = 0;

  bool rules_enabled() const { return table().meta().rules_enabled; }
  // A4: a node can be banned only by its certificate. All nodes may share a name or a group, so a
  // ban of either could disconnect the whole cell.
  bool is_banned_node(const base::Principal& who) const {
    return rules_enabled() && table().rules().ban_of_node(who) != nullptr;
  }

 protected:
  ~NodeView() = default;
};

}  // namespace holdfast::daemon
