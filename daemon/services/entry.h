// Who may enter at all, and what a caller is told about itself.
#pragma once

#include "daemon/services/caller.h"
#include "daemon/services/node_access.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::daemon {

// Throws the refusal, in words, if this caller gets no capability from this node.
void check_entry(NodeAccess& access, const Caller& caller);

rpc::TlsMode tls_mode_of(const NodeAccess& access);
void fill_whoami(const Caller& caller, wire::Cell::WhoamiResults::Builder to);

}  // namespace holdfast::daemon
