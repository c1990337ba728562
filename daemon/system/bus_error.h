// SIGBUS: what the kernel says when it can't write a page of a file that is mapped into memory.
//
// SQLite shares the index of state.db's WAL that way. On btrfs each write into it needs room on the
// disk; elsewhere it fails once the disk has failed. The process ends as after any write that fails
// (P11), and says why.
#pragma once

namespace holdfast::daemon {

void end_on_bus_errors();

}  // namespace holdfast::daemon
