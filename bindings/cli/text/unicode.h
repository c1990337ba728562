// Characters of UTF-8 text, and the facts about them that decide how lockctl shows them.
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
  // It has no shape, or changes how its neighbours are shown: U+200B, U+202E, U+2028 and the like.
  bool is_invisible() const;
  bool is_space() const;
  // As bash's $'...' takes it: \x20, \u202e, \U000e0041.
  std::string escaped() const;
};

// They point into `text`.
std::vector<Character> characters_of(std::string_view text);

// Unicode's composed form. Text that is not UTF-8 comes back as it is.
std::string to_nfc(std::string_view text);

}  // namespace holdfast::cli
