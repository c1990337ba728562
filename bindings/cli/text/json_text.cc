#include "bindings/cli/text/json_text.h"

#include <algorithm>
#include <array>
#include <cstdio>

#include "bindings/cli/text/unicode.h"

namespace holdfast::cli {
namespace {

// Beyond U+FFFF, JSON spells a character as UTF-16 does: as two halves.
std::string escape(char32_t code) {
  if (code > 0xffff) {
    return escape(0xd800 + ((code - 0x10000) >> 10U)) + escape(0xdc00 + (code & 0x3ffU));
  }
  std::array<char, 16> text{};
  snprintf(text.data(), text.size(), "\\u%04x", static_cast<unsigned>(code));
  return text.data();
}

}  // namespace

std::string safe_json(std::string_view encoded) {
  const auto is_plain = [](char byte) { return byte >= ' ' && byte <= '~'; };
  if (std::ranges::all_of(encoded, is_plain)) return std::string(encoded);
  std::string out;
  for (const Character& character : characters_of(encoded)) {
    if (!character.valid) {
      out += escape(0xfffd);
    } else if (character.is_control() || character.is_invisible()) {
      out += escape(character.code);
    } else {
      out += character.bytes;
    }
  }
  return out;
}

std::string json_string(std::string_view text) {
  std::string quoted = "\"";
  for (const char byte : text) {
    if (byte == '"' || byte == '\\') quoted += '\\';
    quoted += byte;
  }
  return safe_json(quoted + "\"");
}

}  // namespace holdfast::cli
