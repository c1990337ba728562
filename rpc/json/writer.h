// Writes JSON on one line. Every parser takes it and no terminal acts on it, whatever bytes its
// strings are made of.
#pragma once

#include <concepts>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast::rpc {

// With its quotes. Bytes that are not UTF-8 become U+FFFD. Controls and invisible characters
// become escapes.
std::string json_string(std::string_view bytes);
std::string base64_text(std::string_view bytes);

// The name of a field. An item of an array, and the outermost value, have none.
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
  // A string if the bytes are UTF-8, else {"base64":"..."}.
  JsonWriter& bytes(JsonName name, std::string_view value);
  // For counts, sizes and durations.
  template <std::integral Number>
  JsonWriter& count(JsonName name, Number value) {
    return literal(name, std::to_string(value));
  }
  // A string of digits, for tokens, revisions and times: many parsers keep only 53 bits.
  template <std::integral Number>
  JsonWriter& large(JsonName name, Number value) {
    return text(name, std::to_string(value));
  }
  // JSON has no infinite numbers, so these become strings.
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
