// Converts a node's whoami response from its wire format to the public Identity type.
#pragma once

#include "bindings/cpp/src/core/messages.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::client {

Response identity_of(wire::Cell::WhoamiResults::Reader from);

}  // namespace holdfast::client
