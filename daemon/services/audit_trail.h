// Writes administrative actions to the audit log (gate/audit.h) as their events are applied.
//
// Every node logs each action. If an action were logged only with its response, a caller could
// avoid the audit log by disconnecting first.
#pragma once

#include "lockcore/locks/lock_table.h"

namespace holdfast::daemon {

class AuditTrail {
 public:
  // Call this in every turn. Events that the node skips by loading a snapshot are not logged.
  void look(const locks::LockTable& table);

 private:
  base::Revision seen_;
};

}  // namespace holdfast::daemon
