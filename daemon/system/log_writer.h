// Writes the log's lines to stderr without ever waiting for their reader. A pipe, a socket or a
// terminal is written by a thread; when kMaxUnwrittenBytes wait for it, lines are dropped and
// counted.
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
