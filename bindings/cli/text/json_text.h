// JSON that every parser takes and no terminal acts on, whatever bytes its strings were made of.
#pragma once

#include <string>
#include <string_view>

namespace holdfast::cli {

// `encoded` is one line from Cap'n Proto's encoder, which copies the bytes of strings unchecked.
// Bytes that are not UTF-8 become U+FFFD; controls and invisible characters become \u escapes.
std::string safe_json(std::string_view encoded);

// Any bytes as a JSON string, with its quotes.
std::string json_string(std::string_view text);

}  // namespace holdfast::cli
