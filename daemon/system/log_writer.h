// Writes the log's lines to stderr on a thread, so that neither their reader nor their disk holds
// up the daemon. When kMaxUnwrittenBytes wait for it, lines are dropped and counted.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace holdfast::daemon {

constexpr size_t kMaxUnwrittenBytes = size_t{1024} * 1024;

void write_log_line(std::string_view line);
uint64_t dropped_log_lines();  // since the start
// Once the reader has caught up: how many were dropped since this was last said. Else 0.
uint64_t take_untold_drops();
// Before the process ends: waits a moment for what isn't written yet.
void finish_log();

}  // namespace holdfast::daemon
