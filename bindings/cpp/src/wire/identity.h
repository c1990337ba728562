// What nodes tell about names and TLS, from the wire into what callers see.
#pragma once

#include "bindings/cpp/src/core/messages.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::client {

Response identity_of(wire::Cell::WhoamiResults::Reader from);
// Into `to.spare.more`, where protection_of() finds it.
void read_protection(wire::NodeStatus::Reader from, NodeStatus& to);

}  // namespace holdfast::client
