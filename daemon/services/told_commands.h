// Commands and renewals that a client tells one way, and their answers (Told in holdfast.capnp).
// They take the same way to the node as a call's, without the promises and messages of a call.
#pragma once

#include <memory>

#include "daemon/services/client_commands.h"
#include "rpc/net/connection.h"

namespace holdfast::daemon {

// From now on the client may tell commands, as long as the connection lasts. False: this connection
// can carry only calls.
bool take_told_commands(std::shared_ptr<ClientConnection> client,
                        std::shared_ptr<rpc::ConnectionHandle> connection);

}  // namespace holdfast::daemon
