// Commands and renewals that a client sends as one-way messages (Told in holdfast.capnp). They take
// the same path to the node as RPC calls do, but avoid a call's promises and extra messages.
#pragma once

#include <memory>

#include "daemon/services/client_commands.h"
#include "rpc/net/connection.h"

namespace holdfast::daemon {

// Accepts one-way commands on this connection until it closes. Returns false if the connection
// can't carry them, or already does.
bool take_told_commands(std::shared_ptr<ClientConnection> client,
                        std::shared_ptr<rpc::ConnectionHandle> connection);

}  // namespace holdfast::daemon
