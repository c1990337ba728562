#include "bindings/cli/text/unicode.h"

#include <utf8proc.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <memory>

namespace holdfast::cli {
namespace {

const utf8proc_uint8_t* bytes_of(std::string_view text) {
  return reinterpret_cast<const utf8proc_uint8_t*>(text.data());
}

bool has_category(const Character& character, utf8proc_category_t category) {
  return character.valid &&
         utf8proc_category(static_cast<utf8proc_int32_t>(character.code)) == category;
}

}  // namespace

bool Character::is_control() const {
  return has_category(*this, UTF8PROC_CATEGORY_CC);
}

bool Character::is_invisible() const {
  return has_category(*this, UTF8PROC_CATEGORY_CF) || has_category(*this, UTF8PROC_CATEGORY_ZL) ||
         has_category(*this, UTF8PROC_CATEGORY_ZP);
}

bool Character::is_space() const {
  return has_category(*this, UTF8PROC_CATEGORY_ZS);
}

std::string Character::escaped() const {
  std::array<char, 16> text{};
  const auto number = static_cast<unsigned>(code);
  if (!valid || code < 0x80) {
    snprintf(text.data(), text.size(), "\\x%02x", number);
  } else if (code <= 0xffff) {
    snprintf(text.data(), text.size(), "\\u%04x", number);
  } else {
    snprintf(text.data(), text.size(), "\\U%08x", number);
  }
  return text.data();
}

bool is_printable_ascii(std::string_view text) {
  return std::ranges::all_of(text, [](char byte) { return byte >= ' ' && byte <= '~'; });
}

std::vector<Character> characters_of(std::string_view text) {
  std::vector<Character> all;
  all.reserve(text.size());
  while (!text.empty()) {
    utf8proc_int32_t code = 0;
    const auto size =
        utf8proc_iterate(bytes_of(text), static_cast<utf8proc_ssize_t>(text.size()), &code);
    if (size > 0) {
      all.push_back({static_cast<char32_t>(code), text.substr(0, static_cast<size_t>(size))});
    } else {
      all.push_back({bytes_of(text)[0], text.substr(0, 1), false});
    }
    text.remove_prefix(all.back().bytes.size());
  }
  return all;
}

std::string to_nfc(std::string_view text) {
  utf8proc_uint8_t* composed = nullptr;
  const auto options = static_cast<utf8proc_option_t>(UTF8PROC_STABLE | UTF8PROC_COMPOSE);
  const auto size =
      utf8proc_map(bytes_of(text), static_cast<utf8proc_ssize_t>(text.size()), &composed, options);
  const std::unique_ptr<void, void (*)(void*)> owner(composed, free);
  if (size < 0) return std::string(text);
  return {reinterpret_cast<const char*>(composed), static_cast<size_t>(size)};
}

}  // namespace holdfast::cli
