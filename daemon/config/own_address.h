// Where a node tells its peers that it is reached.
#pragma once

#include <string>

#include "daemon/config/config.h"

namespace holdfast::daemon {

// That of the configuration, unless it comes from a --cluster list that is older than the node's
// last move: then where it listens now. Peers try the address that the cell knows first, so a wrong
// guess, as behind a port mapping, costs nothing.
std::string own_address(const Config& config);

}  // namespace holdfast::daemon
