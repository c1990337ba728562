// The first start with a configuration.
//
// A package starts the daemon before anybody has configured it, and it founds a cell of its own.
// When it is then told of others, that cell must not go on beside the configured one: each would
// grant the same locks. If nobody uses it, it gives way: its files are put aside, and the next
// cell's revisions begin above its own. If somebody does, the operator has to say what becomes of
// it.
#pragma once

#include "daemon/config/config.h"
#include "daemon/start/store.h"

namespace holdfast::daemon {

// As open_store(), but of the cell that the configuration is about; sets config.given_out. Throws
// store::StoreError.
OpenedStore open_configured(Config& config);

// --give-up-cell: puts the cell of this node alone aside, whatever is in it.
void give_up_cell(Config config);

}  // namespace holdfast::daemon
