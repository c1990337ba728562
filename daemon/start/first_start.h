// Opens the data directory for the configured cell.
//
// A node that ran alone may later be configured for another cell. The two cells would grant the
// same locks, so it refuses to start until the operator gives the single-node cell up. The next
// cell's revisions then start above its last one.
#pragma once

#include "daemon/config/config.h"
#include "daemon/start/store.h"

namespace holdfast::daemon {

// Like open_store(), but refuses data of another cell than the configured one, and an empty node
// that lacks a setting (empty_start.h). Sets config.given_out.
OpenedStore open_configured(Config& config);

// --give-up-cell: archives this node's single-node cell.
void give_up_cell(Config config);

}  // namespace holdfast::daemon
