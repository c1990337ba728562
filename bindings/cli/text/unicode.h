// Splits UTF-8 text into characters, and classifies them for display.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace holdfast::cli {

struct Character {
  char32_t code = 0;
  std::string_view bytes;
  bool valid = true;  // false: one byte that is not UTF-8, and `code` is its value

  bool is_control() const;  // C0, DEL and C1
  // Whether it has no glyph, or affects how its neighbours are shown: U+200B, U+202E, U+2028, etc.
  bool is_invisible() const;
  bool is_space() const;
  // The escape sequence in the syntax of bash's $'...': \x20, \u202e, \U000e0041.
  std::string escaped() const;
};

// The characters' `bytes` point into `text`.
std::vector<Character> characters_of(std::string_view text);

// Converts to Unicode's composed form (NFC). Invalid UTF-8 is returned unchanged.
std::string to_nfc(std::string_view text);

// Such text needs no decoding, which would dominate the time of a long listing.
bool is_printable_ascii(std::string_view text);

}  // namespace holdfast::cli
