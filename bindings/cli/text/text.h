// Text that people type and read: durations, ages, untrusted strings.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::cli {

// "500ms", "10s", "2m", "1h30m", "1.5s"; a bare number is seconds. nullopt: anything else, negative
// durations and those above a year included.
std::optional<std::chrono::milliseconds> parse_duration(std::string_view text);
// Whether parse_duration() refuses the text for its length alone; and that limit, for messages.
bool is_too_long_duration(std::string_view text);
inline constexpr const char* kAnyDuration = "of at most a year (366d)";

// "350ms", "12s", "4m10s", "2h03m", "5d04h".
std::string format_duration(std::chrono::milliseconds duration);

// "0B", "4.0K", "12.3M", "1.5G": of 1024 each, as `ls -lh` does.
std::string format_bytes(uint64_t bytes);

// "2026-12-26 14:00:00+01:00": in this machine's zone.
std::string format_time(int64_t unix_ms);
// Unix ms of "2026-12-26", "2026-12-26 14:00", "2026-12-26T14:00:00+01:00" and the like. Without a
// zone it is local time. nullopt: anything else, also a day that doesn't exist.
std::optional<int64_t> parse_time(const std::string& text);

// "0,3"
std::string format_numbers(const std::vector<uint32_t>& numbers);

int64_t wall_now_ms();
// How long ago a wall time was, by this machine's clock; "-" when unknown. Never negative. Not for
// what a cell tells: that comes with its age.
std::string format_age(int64_t unix_ms);

// Any bytes, fit for a terminal: control characters become '?', and invisible ones escapes.
std::string printable(std::string_view text);

// Columns that a UTF-8 text takes on a terminal.
size_t display_width(std::string_view text);

// The words of the text, in lines of at most `columns`. A longer word gets a line of its own.
std::vector<std::string> wrapped(std::string_view text, size_t columns);

}  // namespace holdfast::cli
