// Session calls for a leader of 0.8.0 or earlier, which lacks Cell.sessions. Only an upgrade needs
// this, so each call is assembled from the older RPC methods.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include "daemon/http/upstream_connections.h"
#include "daemon/services/session_calls.h"

namespace holdfast::daemon::http {

// Stores each result in `list` as soon as it is known. The arguments must outlive the promise.
kj::Promise<void> ask_older_leader(kj::Timer& timer, UpstreamCell& leader, bool has_rules,
                                   SessionCalls& list);

}  // namespace holdfast::daemon::http
