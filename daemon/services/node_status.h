// This node's answer to Cell.status.
#pragma once

#include "daemon/services/client_service.h"
#include "daemon/services/node_access.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::daemon {

// Sizes, damage and hosts are only for an administrator.
void fill_status(NodeAccess& access, const Identity& identity, bool is_admin,
                 wire::NodeStatus::Builder to);

}  // namespace holdfast::daemon
