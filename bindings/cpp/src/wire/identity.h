// The caller's name as a node tells it, from the wire into what callers see.
#pragma once

#include "bindings/cpp/src/core/messages.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::client {

Response identity_of(wire::Cell::WhoamiResults::Reader from);

}  // namespace holdfast::client
