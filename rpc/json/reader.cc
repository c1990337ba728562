#include "rpc/json/reader.h"

#include <kj/encoding.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <nlohmann/json.hpp>
#include <utility>

#include "rpc/json/writer.h"

namespace holdfast::rpc {
namespace {

using JsonKind = JsonValue::Kind;

// A SAX handler for nlohmann's parser. It aborts the parse at a limit, before allocating more.
class TreeBuilder {
 public:
  bool null() { return add({}); }
  bool boolean(bool value) { return add({JsonKind::kFlag, value ? 1U : 0U}); }
  bool number_integer(int64_t value) { return number_float(static_cast<double>(value), {}); }
  bool number_unsigned(uint64_t value) { return add({JsonKind::kWhole, value}); }
  // Accepts integers written as 30000.0 or 3e4, but only below 2^53: larger ones may be rounded.
  bool number_float(double value, const std::string&) {
    const bool is_whole = value >= 0 && value < 0x1p53 && std::floor(value) == value;
    return is_whole ? number_unsigned(static_cast<uint64_t>(value)) : add({JsonKind::kOtherNumber});
  }
  bool string(std::string& value) { return add({JsonKind::kText, 0, std::move(value)}); }
  static bool binary(nlohmann::json::binary_t&) { return false; }  // never called for JSON text
  bool start_object(size_t) { return open(JsonKind::kObject); }
  bool start_array(size_t) { return open(JsonKind::kArray); }
  bool key(std::string& name) {
    name_ = std::move(name);
    return true;
  }
  bool end_object() { return end_array(); }
  bool end_array() {
    open_.pop_back();
    return true;
  }
  // Trims "[json.exception.parse_error.101] parse error at line 1, column 9: why; last read: ..."
  bool parse_error(size_t position, const std::string&, const nlohmann::json::exception& error) {
    std::string_view why = error.what();
    why.remove_prefix(why.find("] ") + 2);
    why = why.substr(0, why.find("; last read: ")).substr(0, kMostQuotedBytes);
    const bool has_place = why.starts_with("parse error at ");
    if (has_place) why.remove_prefix(why.find("at "));
    return fail("is not JSON: " + (has_place ? "" : "at byte " + std::to_string(position) + ": ") +
                std::string(why));
  }

  JsonValue root;
  std::string fault;

 private:
  static constexpr size_t kMostQuotedBytes = 300;

  bool add(JsonValue&& value) {
    if (++values_ > kMaxJsonValues) {
      return fail("has more than " + std::to_string(kMaxJsonValues) + " values");
    }
    value.name = std::exchange(name_, {});
    (open_.empty() ? root : open_.back()->items.emplace_back()) = std::move(value);
    return true;
  }
  bool open(JsonKind kind) {
    if (open_.size() == kMaxJsonDepth) {
      return fail("is nested deeper than " + std::to_string(kMaxJsonDepth) + " levels");
    }
    if (!add({kind})) return false;
    open_.push_back(open_.empty() ? &root : &open_.back()->items.back());
    open_.back()->items.reserve(4);
    return true;
  }
  bool fail(std::string why) {
    fault = std::move(why);
    return false;
  }

  std::vector<JsonValue*> open_;  // only the innermost grows, so these pointers stay valid
  std::string name_;
  size_t values_ = 0;
};

// Returns the steps from `from` to `wanted`, such as .locks[0].name, or nullopt if there are none.
std::optional<std::string> path_between(const JsonValue& from, const JsonValue& wanted) {
  if (&from == &wanted) return "";
  for (size_t i = 0; i < from.items.size(); ++i) {
    const std::optional<std::string> rest = path_between(from.items[i], wanted);
    if (!rest) continue;
    if (from.kind == JsonKind::kObject) return "." + from.items[i].name + *rest;
    return "[" + std::to_string(i) + "]" + *rest;
  }
  return std::nullopt;
}

std::string quoted_name(std::string_view name) {
  constexpr size_t kMostBytes = 64;
  return json_string(name.substr(0, kMostBytes));
}

}  // namespace

JsonValue parse_json(std::string_view text, const std::string& what) {
  // The parser treats a NUL byte as the end of the input, and would ignore the rest.
  if (const size_t zero = text.find('\0'); zero != text.npos) {
    throw JsonError(what + " is not JSON in UTF-8: byte " + std::to_string(zero + 1) + " is zero");
  }
  TreeBuilder builder;
  if (!nlohmann::json::sax_parse(text.begin(), text.end(), &builder)) {
    throw JsonError(what + " " + builder.fault);
  }
  return std::move(builder.root);
}

bool JsonPlace::flag() const {
  if (!is(JsonKind::kFlag)) must_be("true or false");
  return value_->whole != 0;
}

const std::string& JsonPlace::text() const {
  if (!is(JsonKind::kText)) must_be("a string");
  return value_->text;
}

std::string JsonPlace::bytes() const {
  if (is(JsonKind::kText)) return value_->text;
  if (!is(JsonKind::kObject)) must_be(R"(a string, or {"base64":"..."})");
  allow_fields({"base64"});
  const JsonPlace encoded = required("base64");
  const auto decoded = kj::decodeBase64(kj::arrayPtr(encoded.text().data(), encoded.text().size()));
  if (decoded.hadErrors) encoded.must_be("base64");
  return {decoded.begin(), decoded.end()};
}

uint64_t JsonPlace::whole(uint64_t least, uint64_t most) const {
  uint64_t number = value_->whole;
  bool is_number = is(JsonKind::kWhole);
  if (is(JsonKind::kText)) {
    const char* const end = value_->text.data() + value_->text.size();
    const auto parsed = std::from_chars(value_->text.data(), end, number);
    is_number = parsed.ec == std::errc{} && parsed.ptr == end;
  }
  if (is_number && number >= least && number <= most) return number;
  must_be("a whole number from " + std::to_string(least) +
          (most == UINT64_MAX ? " upwards" : " to " + std::to_string(most)) +
          ", as a JSON number or a string");
}

std::vector<JsonPlace> JsonPlace::items() const {
  if (!is(JsonKind::kArray)) must_be("an array");
  std::vector<JsonPlace> all;
  all.reserve(value_->items.size());
  for (const JsonValue& item : value_->items) all.push_back(inner(item));
  return all;
}

void JsonPlace::allow_fields(std::initializer_list<std::string_view> names) const {
  const auto allowed = [&names] {
    std::string list;
    for (const std::string_view name : names)
      list += (list.empty() ? "" : ", ") + json_string(name);
    return list.empty() ? "no fields" : "the fields " + list;
  };
  if (!is(JsonKind::kObject)) must_be("an object with " + allowed());
  for (const JsonValue& item : value_->items) {
    if (std::ranges::find(names, item.name) == names.end()) {
      throw JsonError(subject() + " has the unknown field " + quoted_name(item.name) +
                      "; it takes " + allowed());
    }
    if (&*std::ranges::find(value_->items, item.name, &JsonValue::name) != &item) {
      throw JsonError(subject() + " has the field " + quoted_name(item.name) + " twice");
    }
  }
}

std::optional<JsonPlace> JsonPlace::field(std::string_view name) const {
  const auto found = std::ranges::find(value_->items, name, &JsonValue::name);
  if (found == value_->items.end() || found->kind == JsonKind::kNull) return std::nullopt;
  return inner(*found);
}

JsonPlace JsonPlace::required(std::string_view name) const {
  std::optional<JsonPlace> found = field(name);
  if (!found) throw JsonError(subject() + " lacks the field " + quoted_name(name));
  return *found;
}

void JsonPlace::must_be(const std::string& wanted) const {
  throw JsonError(subject() + " must be " + wanted);
}

void JsonPlace::refuse(const std::string& why) const {
  throw JsonError(subject() + ": " + why);
}

JsonPlace JsonPlace::inner(const JsonValue& value) const {
  JsonPlace place = *this;
  place.value_ = &value;
  return place;
}

std::string JsonPlace::subject() const {
  std::string path = path_between(*root_, *value_).value_or("");
  if (path.starts_with('.')) path.erase(0, 1);
  return path.empty() ? what_ : what_ + ("'s " + path);
}

}  // namespace holdfast::rpc
