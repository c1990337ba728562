// Decides whether a caller may use this node at all, and reports a caller's identity to it.
#pragma once

#include "daemon/services/caller.h"
#include "daemon/services/node_access.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::daemon {

// Throws an exception with a readable reason if this node must give the caller no capability.
void check_entry(NodeAccess& access, const Caller& caller);

rpc::TlsMode tls_mode_of(const NodeAccess& access);
void fill_whoami(const Caller& caller, wire::Cell::WhoamiResults::Builder to);

}  // namespace holdfast::daemon
