// Handles the first start of a node after it has been configured.
//
// A package starts the daemon before it is configured, so the daemon bootstraps a single-node cell.
// Once the node is configured for another cell, the single-node cell must stop, or the two cells
// would grant the same locks. If it is unused, its files are archived, and the new cell's revisions
// start above its last one. If it is in use, the operator must decide what happens to it.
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
