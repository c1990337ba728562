#include "rpc/typed_text.h"

#include <charconv>
#include <cmath>
#include <limits>
#include <utility>

namespace holdfast::rpc {

std::optional<uint64_t> parse_positive(std::string_view text) {
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  if (value == 0 || value > std::numeric_limits<int64_t>::max()) return std::nullopt;
  return value;
}

std::optional<double> parse_duration_ms(std::string_view text) {
  constexpr std::pair<std::string_view, double> kUnits[] = {
      {"", 1e3}, {"ms", 1}, {"s", 1e3}, {"m", 60e3}, {"h", 3600e3}};
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  // "-0", "inf" and "nan" are numbers to from_chars.
  if (error != std::errc() || !std::isfinite(number) || std::signbit(number)) return std::nullopt;
  for (const auto& [unit, ms] : kUnits) {
    if (unit == text.substr(static_cast<size_t>(end - text.data()))) return number * ms;
  }
  return std::nullopt;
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

}  // namespace holdfast::rpc
