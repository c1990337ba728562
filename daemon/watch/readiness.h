// Tells the service manager when this node serves its cell, and until then what it waits for.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include "daemon/system/listeners.h"
#include "lockcore/node/node.h"

namespace holdfast::daemon {

// Goes on until the promise is dropped.
kj::Promise<void> report_readiness(kj::Timer& timer, const node::Node& node,
                                   const Listeners& listeners, const std::string& told = {});

}  // namespace holdfast::daemon
