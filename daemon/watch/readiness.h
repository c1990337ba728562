// Reports a node's findings to its log and to the service manager, and signals when it is ready.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include "daemon/services/node_access.h"
#include "daemon/system/listeners.h"

namespace holdfast::daemon {

// Reports periodically until the promise is dropped.
kj::Promise<void> report_readiness(kj::Timer& timer, NodeAccess& access, const Listeners& listeners,
                                   const std::string& told = {});

}  // namespace holdfast::daemon
