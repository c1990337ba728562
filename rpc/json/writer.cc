#include "rpc/json/writer.h"

#include <kj/encoding.h>
#include <utf8proc.h>

#include <cmath>

#include "lockcore/locks/validate.h"

namespace holdfast::rpc {
namespace {

constexpr char32_t kReplacementCharacter = 0xfffd;

// JSON escapes a character above U+FFFF as a UTF-16 surrogate pair.
void append_escape(std::string& out, char32_t code) {
  constexpr std::string_view kShortened = "\"\\\b\f\n\r\t", kLetters = "\"\\bfnrt";
  const size_t place = code < 0x80 ? kShortened.find(static_cast<char>(code)) : kShortened.npos;
  if (place != kShortened.npos) {
    out += {'\\', kLetters[place]};
  } else if (code > 0xffff) {
    append_escape(out, 0xd800 + ((code - 0x10000) >> 10U));
    append_escape(out, 0xdc00 + (code & 0x3ffU));
  } else {
    out += "\\u";
    for (const unsigned shift : {12U, 8U, 4U, 0U}) out += "0123456789abcdef"[(code >> shift) & 15U];
  }
}

bool needs_escape(utf8proc_int32_t code) {
  const utf8proc_category_t category = utf8proc_category(code);
  return code == '"' || code == '\\' || category == UTF8PROC_CATEGORY_CC ||
         category == UTF8PROC_CATEGORY_CF || category == UTF8PROC_CATEGORY_ZL ||
         category == UTF8PROC_CATEGORY_ZP;
}

// Appends the first character of `bytes`, and returns the number of bytes consumed.
size_t append_character(std::string& out, std::string_view bytes) {
  utf8proc_int32_t code = 0;
  const auto size = utf8proc_iterate(reinterpret_cast<const utf8proc_uint8_t*>(bytes.data()),
                                     static_cast<utf8proc_ssize_t>(bytes.size()), &code);
  if (size <= 0) {
    append_escape(out, kReplacementCharacter);
    return 1;
  }
  if (needs_escape(code)) {
    append_escape(out, static_cast<char32_t>(code));
  } else {
    out += bytes.substr(0, static_cast<size_t>(size));
  }
  return static_cast<size_t>(size);
}

void append_string(std::string& out, std::string_view bytes) {
  const auto is_plain = [](char c) { return c >= ' ' && c <= '~' && c != '"' && c != '\\'; };
  out += '"';
  while (!bytes.empty()) {
    size_t plain = 0;
    while (plain < bytes.size() && is_plain(bytes[plain])) ++plain;
    out += bytes.substr(0, plain);
    bytes.remove_prefix(plain);
    if (!bytes.empty()) bytes.remove_prefix(append_character(out, bytes));
  }
  out += '"';
}

}  // namespace

std::string json_string(std::string_view bytes) {
  std::string out;
  append_string(out, bytes);
  return out;
}

std::string base64_text(std::string_view bytes) {
  const auto* begin = reinterpret_cast<const kj::byte*>(bytes.data());
  return kj::encodeBase64(kj::arrayPtr(begin, bytes.size())).cStr();
}

JsonWriter& JsonWriter::literal(JsonName name, std::string_view json) {
  if (out_.empty()) out_.reserve(128);
  if (!out_.empty() && out_.back() != '{' && out_.back() != '[') out_ += ',';
  if (name.is_given) {
    append_string(out_, name.text);
    out_ += ':';
  }
  out_ += json;
  return *this;
}

JsonWriter& JsonWriter::text(JsonName name, std::string_view value) {
  append_string(literal(name, "").out_, value);
  return *this;
}

JsonWriter& JsonWriter::texts(JsonName name, const std::vector<std::string>& values) {
  begin_array(name);
  for (const std::string& value : values) text({}, value);
  return end_array();
}

JsonWriter& JsonWriter::bytes(JsonName name, std::string_view value) {
  if (locks::is_utf8(value)) return text(name, value);
  return begin_object(name).text("base64", base64_text(value)).end_object();
}

JsonWriter& JsonWriter::real(JsonName name, double value) {
  if (std::isnan(value)) return text(name, "NaN");
  if (std::isinf(value)) return text(name, value > 0 ? "Infinity" : "-Infinity");
  return literal(name, kj::str(value).cStr());
}

}  // namespace holdfast::rpc
