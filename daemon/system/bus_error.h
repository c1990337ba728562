// Handles SIGBUS, which the kernel raises when it can't write a page of a memory-mapped file.
//
// SQLite maps the index of state.db's WAL. On btrfs each write to it needs free space; on other
// file systems it fails only if the disk has failed. The handler logs the cause and exits, as after
// any failed write (P11).
#pragma once

namespace holdfast::daemon {

void end_on_bus_errors();

}  // namespace holdfast::daemon
