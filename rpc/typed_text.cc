#include "rpc/typed_text.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <istream>
#include <limits>
#include <utility>

namespace holdfast::rpc {

std::string_view strip_space(std::string_view text) {
  constexpr std::string_view kSpace = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(kSpace), text.size()));
  return text.substr(0, text.find_last_not_of(kSpace) + 1);
}

std::optional<uint64_t> parse_positive(std::string_view text) {
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  if (value == 0 || value > std::numeric_limits<int64_t>::max()) return std::nullopt;
  return value;
}

std::optional<double> parse_duration_ms(std::string_view text) {
  constexpr std::pair<std::string_view, double> kUnits[] = {
      {"d", 86400e3}, {"h", 3600e3}, {"m", 60e3}, {"min", 60e3}, {"s", 1e3}, {"ms", 1}};
  text = strip_space(text);
  const auto skip_space = [&text] { text.remove_prefix(text.starts_with(' ') ? 1 : 0); };
  double total = 0;
  double last_unit = std::numeric_limits<double>::infinity();
  for (bool is_first = true;; is_first = false) {
    double number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    // from_chars accepts "-0", "inf" and "nan".
    if (error != std::errc() || !std::isfinite(number) || std::signbit(number)) return std::nullopt;
    text.remove_prefix(static_cast<size_t>(end - text.data()));
    if (is_first && text.empty()) return number * 1e3;
    skip_space();
    const std::string_view name = text.substr(0, text.find_first_of("0123456789 "));
    const auto* unit = std::ranges::find_if(kUnits, [&](auto each) { return each.first == name; });
    // The units must decrease: "1m1h" and "1h30" are more likely to be typos than sums.
    if (unit == std::end(kUnits) || unit->second >= last_unit) return std::nullopt;
    last_unit = unit->second;
    total += number * last_unit;
    text.remove_prefix(name.size());
    if (text.empty()) return total;
    skip_space();
  }
}

std::optional<TypedMember> parse_member(std::string_view text, std::string& why) {
  const size_t equals = text.find('=');
  const auto id = parse_positive(text.substr(0, equals));
  if (equals == std::string_view::npos || equals + 1 == text.size() || !id) {
    why = "'" + std::string(text) + "' is not ID=HOST:PORT, such as 1=node1.example.org:7420";
    return std::nullopt;
  }
  const auto address = parse_reachable(text.substr(equals + 1), why);
  if (!address) return std::nullopt;
  return TypedMember{*id, *address};
}

std::optional<std::string> read_toml_text(std::istream& file, std::string& why) {
  constexpr size_t kMaxBytes = 1 << 20;
  constexpr int kMaxDots =
      10'000;  // toml++ recurses for each part of a dotted key, without a limit
  std::string text;
  for (char next = 0; text.size() <= kMaxBytes && file.get(next);) text += next;
  if (file.bad()) {
    why = "can't be read completely";
    return std::nullopt;
  }
  if (text.size() <= kMaxBytes && std::ranges::count(text, '.') <= kMaxDots) return text;
  why = "is too large for a configuration file: it has more than " +
        (text.size() > kMaxBytes ? std::to_string(kMaxBytes) + " bytes"
                                 : std::to_string(kMaxDots) + " dots");
  return std::nullopt;
}

}  // namespace holdfast::rpc
