// Checks, at the first start of a restored node, that the old cell is no longer running (S5).
//
// An operator may restore a backup to repair one dead node while the others are still serving. Once
// the restored cell elected a leader, it would shut those nodes down. So a restored node runs this
// check before its first vote.
//
// A backup doesn't list its cell's first members. So the node queries the addresses that it was
// given, and listens briefly: if it has taken a member's address, the old nodes will connect to it.
// A test restore at other addresses finds no old node.
#pragma once

#include "daemon/config/config.h"
#include "daemon/start/store.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::daemon {

// Throws store::StoreError if the old cell is serving. Does nothing unless the directory was
// restored from a backup and the node has not voted since.
void check_old_cell_is_gone(rpc::EventLoop& loop, const Config& config, const OpenedStore& opened);

}  // namespace holdfast::daemon
