// Who may enter at all, and what a caller is told about itself and about TLS.
#pragma once

#include "daemon/services/caller.h"
#include "daemon/services/node_access.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::daemon {

// Throws the refusal, in words, if this caller gets no capability from this node.
void check_entry(const NodeAccess& access, const Caller& caller);

rpc::TlsMode tls_mode_of(const NodeAccess& access);
// Adds how the node is protected to a status.
void fill_protection(const NodeAccess& access, wire::NodeStatus::Builder to);
void fill_whoami(const Caller& caller, wire::Cell::WhoamiResults::Builder to);

}  // namespace holdfast::daemon
