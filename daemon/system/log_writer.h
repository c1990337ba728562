// Writes log lines to stderr on a separate thread, so that a slow reader or disk can't block the
// daemon. While kMaxUnwrittenBytes are queued, further lines are dropped and counted.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace holdfast::daemon {

constexpr size_t kMaxUnwrittenBytes = size_t{1024} * 1024;

void write_log_line(std::string_view line);
uint64_t dropped_log_lines();  // since the process started
// Returns and resets the number of unreported dropped lines. Returns 0 while the queue is long.
uint64_t take_untold_drops();
// Call before exiting. Waits briefly for the queued lines to be written.
void finish_log();

}  // namespace holdfast::daemon
