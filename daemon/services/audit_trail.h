// Writes the administrators' acts among the applied events to the log (gate/audit.h).
//
// Every node does so, and not at the answer to a call: a caller could hang up before that.
#pragma once

#include "lockcore/locks/lock_table.h"

namespace holdfast::daemon {

class AuditTrail {
 public:
  // Call it in every turn. A node that catches up by a snapshot never sees the events in it.
  void look(const locks::LockTable& table);

 private:
  base::Revision seen_;
};

}  // namespace holdfast::daemon
