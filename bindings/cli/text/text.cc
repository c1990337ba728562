#include "bindings/cli/text/text.h"

#include <wchar.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <ctime>

#include "bindings/cli/text/unicode.h"
#include "rpc/typed_text.h"

namespace holdfast::cli {
namespace {

constexpr double kMaxDurationMs = 366.0 * 24 * 3600 * 1000;

// Reads the date and the time of day. Returns what stands behind them, or null.
const char* read_calendar(const char* text, tm& parts) {
  for (const char* form : {"%FT%T", "%F %T", "%FT%R", "%F %R", "%F"}) {
    parts = {};
    if (const char* rest = strptime(text, form, &parts)) return rest;
  }
  return nullptr;
}

}  // namespace

std::optional<std::chrono::milliseconds> parse_duration(std::string_view text) {
  const std::optional<double> ms = rpc::parse_duration_ms(text);
  const bool has_exponent = text.find_first_of("eE") != text.npos;
  if (!ms || *ms > kMaxDurationMs || has_exponent) return std::nullopt;
  // Never down to 0, which means something else than "short".
  return std::chrono::milliseconds(static_cast<int64_t>(std::ceil(*ms)));
}

bool is_too_long_duration(std::string_view text) {
  return rpc::parse_duration_ms(text).value_or(0) > kMaxDurationMs;
}

std::string format_duration(std::chrono::milliseconds duration) {
  const int64_t ms = std::max<int64_t>(duration.count(), 0);
  const int64_t seconds = ms / 1000, minutes = seconds / 60, hours = minutes / 60,
                days = hours / 24;
  char out[48];
  if (ms < 1000) {
    snprintf(out, sizeof out, "%ldms", static_cast<long>(ms));
  } else if (minutes == 0) {
    snprintf(out, sizeof out, "%lds", static_cast<long>(seconds));
  } else if (hours == 0) {
    snprintf(out, sizeof out, "%ldm%02lds", static_cast<long>(minutes),
             static_cast<long>(seconds % 60));
  } else if (days == 0) {
    snprintf(out, sizeof out, "%ldh%02ldm", static_cast<long>(hours),
             static_cast<long>(minutes % 60));
  } else {
    snprintf(out, sizeof out, "%ldd%02ldh", static_cast<long>(days), static_cast<long>(hours % 24));
  }
  return out;
}

std::string format_bytes(uint64_t bytes) {
  if (bytes < 1024) return std::to_string(bytes) + "B";
  double size = static_cast<double>(bytes) / 1024;
  const char* unit = "KMGTPE";
  for (; size >= 1024; size /= 1024) ++unit;
  char out[32];
  std::snprintf(out, sizeof out, "%.1f%c", size, *unit);
  return out;
}

std::string format_time(int64_t unix_ms) {
  const auto seconds = static_cast<time_t>(unix_ms / 1000);
  tm parts{};
  localtime_r(&seconds, &parts);
  std::array<char, 48> buffer{};
  std::string text(buffer.data(), strftime(buffer.data(), buffer.size(), "%F %T%z", &parts));
  return text.insert(text.size() - 2, ":");
}

std::optional<int64_t> parse_time(const std::string& text) {
  tm parts{};
  // strptime() would take "26-12-01" for a day of the year 26.
  const char* rest = text.find('-') == 4 ? read_calendar(text.c_str(), parts) : nullptr;
  if (rest == nullptr) return std::nullopt;
  tm as_utc = parts;
  const int64_t utc_seconds = timegm(&as_utc);
  if (as_utc.tm_mday != parts.tm_mday) return std::nullopt;
  int64_t ms = 0;
  if (*rest == '.' || *rest == ',') {
    for (int64_t worth = 100; *++rest >= '0' && *rest <= '9'; worth /= 10) {
      ms += (*rest - '0') * worth;
    }
  }
  if (*rest == '\0') {
    parts.tm_isdst = -1;
    return int64_t{mktime(&parts)} * 1000 + ms;
  }
  tm zone{};
  const char* end = strcmp(rest, " UTC") == 0 ? "" : strptime(rest, "%z", &zone);
  if (end == nullptr || *end != '\0') return std::nullopt;
  return (utc_seconds - zone.tm_gmtoff) * 1000 + ms;
}

std::string format_numbers(const std::vector<uint32_t>& numbers) {
  std::string text;
  for (const uint32_t number : numbers) text += (text.empty() ? "" : ",") + std::to_string(number);
  return text;
}

int64_t wall_now_ms() {
  timespec now{};
  clock_gettime(CLOCK_REALTIME, &now);
  return int64_t{now.tv_sec} * 1000 + now.tv_nsec / 1'000'000;
}

std::string format_age(int64_t unix_ms) {
  if (unix_ms <= 0) return "-";
  return format_duration(std::chrono::milliseconds(wall_now_ms() - unix_ms));
}

std::string printable(std::string_view text) {
  if (is_printable_ascii(text)) return std::string(text);
  std::string out;
  for (const Character& character : characters_of(text)) {
    if (character.is_invisible()) {
      out += character.escaped();
    } else if (!character.valid || wcwidth(static_cast<wchar_t>(character.code)) < 0) {
      out += '?';
    } else {
      out += character.bytes;
    }
  }
  return out;
}

size_t display_width(std::string_view text) {
  if (is_printable_ascii(text)) return text.size();
  size_t width = 0;
  for (const Character& character : characters_of(text)) {
    const int columns = character.valid ? wcwidth(static_cast<wchar_t>(character.code)) : 1;
    width += columns < 0 ? 1 : static_cast<size_t>(columns);
  }
  return width;
}

std::vector<std::string> wrapped(std::string_view text, size_t columns) {
  std::vector<std::string> lines;
  for (size_t at = text.find_first_not_of(' '); at != std::string_view::npos;) {
    const size_t end = text.find(' ', at);
    const std::string_view word = text.substr(at, end - at);
    if (lines.empty() || display_width(lines.back()) + 1 + display_width(word) > columns) {
      lines.emplace_back(word);
    } else {
      lines.back().append(" ").append(word);
    }
    at = text.find_first_not_of(' ', end);
  }
  return lines;
}

}  // namespace holdfast::cli
