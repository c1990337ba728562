// Parses and validates JSON input. Every error says what is wrong, and where.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::rpc {

constexpr size_t kMaxJsonDepth = 16;  // the nesting depth of arrays and objects
// Far more than any valid request has. It bounds the time and memory that one document can take.
constexpr size_t kMaxJsonValues = 10'000;

struct JsonError : std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct JsonValue {
  enum class Kind : uint8_t { kNull, kFlag, kWhole, kOtherNumber, kText, kArray, kObject };
  Kind kind = Kind::kNull;
  uint64_t whole = 0;  // the value of a kWhole or kFlag
  std::string text;
  std::vector<JsonValue> items;  // an array's items, or an object's fields in order
  std::string name;              // the key, if this value is a field of an object
};

// `what` names the input in errors, such as "the body". Skips a byte order mark. Throws JsonError.
JsonValue parse_json(std::string_view text, const std::string& what);

// A reference into a JsonValue. The accessors throw JsonError if the value has the wrong type, and
// only then compute its path, such as locks[0].name.
class JsonPlace {
 public:
  // Error messages begin with `what`, such as "the body".
  JsonPlace(const JsonValue& root, const char* what) : value_(&root), root_(&root), what_(what) {}

  bool is(JsonValue::Kind kind) const { return value_->kind == kind; }
  bool flag() const;
  const std::string& text() const;
  std::string bytes() const;  // accepts a string, or {"base64":"..."}
  // Accepts a number, or a string of digits.
  uint64_t whole(uint64_t least = 0, uint64_t most = UINT64_MAX) const;
  std::vector<JsonPlace> items() const;

  // Throws unless the value is an object that has only these fields, and no duplicates.
  void allow_fields(std::initializer_list<std::string_view> names) const;
  // A null field is treated as absent.
  std::optional<JsonPlace> field(std::string_view name) const;
  JsonPlace required(std::string_view name) const;

  // Returns the same value with an empty path, so that errors describe it as the whole document.
  JsonPlace as_root() const { return {*value_, what_}; }

  [[noreturn]] void must_be(const std::string& wanted) const;
  [[noreturn]] void refuse(const std::string& why) const;

 private:
  JsonPlace inner(const JsonValue& value) const;
  std::string subject() const;

  const JsonValue* value_;
  const JsonValue* root_;
  const char* what_;
};

}  // namespace holdfast::rpc
