// Builds this node's response to Cell.status.
#pragma once

#include "daemon/services/client_service.h"
#include "daemon/services/node_access.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::daemon {

// Only an administrator is shown sizes, corruption details and client hosts.
void fill_status(NodeAccess& access, const Identity& identity, bool is_admin,
                 wire::NodeStatus::Builder to);

}  // namespace holdfast::daemon
