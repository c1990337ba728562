// The first start of a restored node (S5).
//
// An operator may restore a backup to mend one dead node, while the other nodes serve on. If the
// restored cell ever led, it would end them. So its nodes look for the old cell before they vote.
//
// A backup doesn't list the founders of its cell. So the node asks at the addresses that it was
// given, and listens for a moment: if it has taken a member's place, the old nodes dial it. A test
// restore at other addresses meets nobody.
#pragma once

#include "daemon/config/config.h"
#include "daemon/start/store.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::daemon {

// Throws store::StoreError if the old cell serves. Does nothing unless the directory was restored,
// and has never voted.
void check_old_cell_is_gone(rpc::EventLoop& loop, const Config& config, const OpenedStore& opened);

}  // namespace holdfast::daemon
