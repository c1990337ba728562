// Writes single-line JSON. Whatever bytes the strings contain, the output is valid JSON and has no
// terminal control sequences.
#pragma once

#include <concepts>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast::rpc {

// Returns a quoted JSON string. Invalid UTF-8 becomes U+FFFD, and control and invisible characters
// are escaped.
std::string json_string(std::string_view bytes);
std::string base64_text(std::string_view bytes);

// The name of a field. Array items and the top-level value have no name.
struct JsonName {
  JsonName() = default;
  JsonName(const char* name) : text(name), is_given(true) {}
  JsonName(const std::string& name) : text(name), is_given(true) {}

  std::string_view text;
  bool is_given = false;
};

class JsonWriter {
 public:
  JsonWriter& begin_object(JsonName name = {}) { return literal(name, "{"); }
  JsonWriter& end_object() { return append('}'); }
  JsonWriter& begin_array(JsonName name = {}) { return literal(name, "["); }
  JsonWriter& end_array() { return append(']'); }

  JsonWriter& null(JsonName name) { return literal(name, "null"); }
  JsonWriter& flag(JsonName name, bool value) { return literal(name, value ? "true" : "false"); }
  JsonWriter& text(JsonName name, std::string_view value);
  JsonWriter& texts(JsonName name, const std::vector<std::string>& values);
  // Writes a string if the bytes are valid UTF-8, and {"base64":"..."} otherwise.
  JsonWriter& bytes(JsonName name, std::string_view value);
  // Writes a JSON number. Use it for counts, sizes and durations.
  template <std::integral Number>
  JsonWriter& count(JsonName name, Number value) {
    return literal(name, std::to_string(value));
  }
  // Writes a string of digits, for tokens, revisions and times: many parsers keep only 53 bits.
  template <std::integral Number>
  JsonWriter& large(JsonName name, Number value) {
    return text(name, std::to_string(value));
  }
  // Writes infinities and NaN as strings, because JSON has no such numbers.
  JsonWriter& real(JsonName name, double value);

  std::string take() { return std::move(out_); }

 private:
  JsonWriter& literal(JsonName name, std::string_view json);
  JsonWriter& append(char bracket) {
    out_ += bracket;
    return *this;
  }

  std::string out_;
};

}  // namespace holdfast::rpc
