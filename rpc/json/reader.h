// Reads JSON that people and programs send. Every error says what is wrong, and where.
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

constexpr size_t kMaxJsonDepth = 16;  // arrays and objects inside each other
// Far above the largest request. It bounds the time and the memory that one text can take.
constexpr size_t kMaxJsonValues = 10'000;

struct JsonError : std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct JsonValue {
  enum class Kind : uint8_t { kNull, kFlag, kWhole, kOtherNumber, kText, kArray, kObject };
  Kind kind = Kind::kNull;
  uint64_t whole = 0;  // of kWhole and kFlag
  std::string text;
  std::vector<JsonValue> items;  // of kArray, and the fields of kObject in their order
  std::string name;              // of a field
};

// `what` names the text in errors: "the body". A byte order mark is skipped. Throws JsonError.
JsonValue parse_json(std::string_view text, const std::string& what);

// A value, and its place for errors: locks[0].name. All methods throw JsonError if the value is of
// another kind. It points into the JsonValue.
class JsonPlace {
 public:
  // Errors begin with `what`, as above.
  JsonPlace(const JsonValue& root, const char* what) : value_(&root), what_(what) {}

  bool is(JsonValue::Kind kind) const { return value_->kind == kind; }
  bool flag() const;
  const std::string& text() const;
  std::string bytes() const;  // of a string, or of {"base64":"..."}
  // Of a number, or of a string of digits.
  uint64_t whole(uint64_t least = 0, uint64_t most = UINT64_MAX) const;
  std::vector<JsonPlace> items() const;

  // The value is an object, has no other fields than these, and has none twice.
  void allow_fields(std::initializer_list<std::string_view> names) const;
  // A field that is null counts as left out.
  std::optional<JsonPlace> field(std::string_view name) const;
  JsonPlace required(std::string_view name) const;

  // The same value, with errors that read as if it were the whole text.
  JsonPlace as_root() const { return {*value_, what_}; }

  [[noreturn]] void must_be(const std::string& wanted) const;
  [[noreturn]] void refuse(const std::string& why) const;

 private:
  JsonPlace inner(const JsonValue& value, const std::string& step) const;
  std::string subject() const;

  const JsonValue* value_;
  const char* what_;
  std::string path_;
};

}  // namespace holdfast::rpc
