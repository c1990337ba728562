// Handles the first start of a node after it has been configured.
//
// A package starts the daemon before it is configured, so it bootstraps a single-node cell. Once it
// is configured for another cell, the first must not keep running, since both would grant the same
// locks. If the first cell is unused, its files are archived, and the next cell's revisions start
// above its own. If it is in use, the operator must decide what happens to it.
#pragma once

#include "daemon/config/config.h"
#include "daemon/start/store.h"

namespace holdfast::daemon {

// Like open_store(), but first archives an unused single-node cell that the configuration replaces.
// Sets config.given_out. Throws store::StoreError.
OpenedStore open_configured(Config& config);

// --give-up-cell: archives this node's single-node cell, even if it is in use.
void give_up_cell(Config config);

}  // namespace holdfast::daemon
