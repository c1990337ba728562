// Escapes other users' text for a message. Use it only on output, never in replicated state (M1).
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include <fmt/format.h>

namespace holdfast::base {

// Whether the character is in one of Unicode 15's categories Cc, Cf, Zl and Zp. The client library
// doesn't link a Unicode library.
inline bool is_unprintable(char32_t code) {
  static constexpr auto kRanges = std::to_array<std::pair<char32_t, char32_t>>(
      {{0x00, 0x1f},       {0x7f, 0x9f},       {0xad, 0xad},       {0x600, 0x605},
       {0x61c, 0x61c},     {0x6dd, 0x6dd},     {0x70f, 0x70f},     {0x890, 0x891},
       {0x8e2, 0x8e2},     {0x180e, 0x180e},   {0x200b, 0x200f},   {0x2028, 0x202e},
       {0x2060, 0x2064},   {0x2066, 0x206f},   {0xfeff, 0xfeff},   {0xfff9, 0xfffb},
       {0x110bd, 0x110bd}, {0x110cd, 0x110cd}, {0x13430, 0x1343f}, {0x1bca0, 0x1bca3},
       {0x1d173, 0x1d17a}, {0xe0001, 0xe0001}, {0xe0020, 0xe007f}});
  const auto range =
      std::ranges::find_if(kRanges, [code](const auto& each) { return code <= each.second; });
  return range != kRanges.end() && code >= range->first;
}

// The first character of a non-empty string, and its size in bytes. A byte that doesn't begin a
// complete UTF-8 sequence counts as U+FFFD.
inline std::pair<char32_t, size_t> first_character(std::string_view text) {
  constexpr std::pair<char32_t, size_t> kInvalid{0xfffd, 1};
  const char32_t lead = static_cast<unsigned char>(text[0]);
  if (lead < 0x80) return {lead, 1};
  const size_t size = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
  if (lead < 0xc2 || lead > 0xf4 || text.size() < size) return kInvalid;
  char32_t code = lead & (0x7fU >> size);
  for (size_t i = 1; i < size; ++i) {
    const char32_t next = static_cast<unsigned char>(text[i]);
    if ((next & 0xc0U) != 0x80) return kInvalid;
    code = (code << 6U) | (next & 0x3fU);
  }
  return {code, size};
}

// Replaces control and invisible characters with escape sequences: \n, \x1b, \u202e, \U000e0041.
// Backslashes and invalid UTF-8 are kept, so a second call changes nothing.
inline std::string printable_line(std::string_view text) {
  std::string line;
  line.reserve(text.size());
  while (!text.empty()) {
    const auto [code, size] = first_character(text);
    const auto number = static_cast<unsigned>(code);
    if (!is_unprintable(code)) {
      line += text.substr(0, size);
    } else if (code == '\n' || code == '\r' || code == '\t') {
      line += code == '\n' ? "\\n" : code == '\r' ? "\\r" : "\\t";
    } else if (code < 0x80) {
      line += fmt::format("\\x{:02x}", number);
    } else if (code <= 0xffff) {
      line += fmt::format("\\u{:04x}", number);
    } else {
      line += fmt::format("\\U{:08x}", number);
    }
    text.remove_prefix(size);
  }
  return line;
}

}  // namespace holdfast::base
