#include "daemon/http/query.h"

#include <kj/encoding.h>

#include <algorithm>
#include <charconv>

namespace holdfast::daemon::http {
namespace {

std::string decode_parameter(std::string_view encoded) {
  const auto decoded = kj::decodeWwwForm(kj::arrayPtr(encoded.data(), encoded.size()));
  if (decoded.hadErrors) {
    throw BadQuery("invalid percent-encoding in \"" + std::string(encoded) +
                   "\" in the query: % must be followed by two hexadecimal "
                   "digits; write a literal % as %25");
  }
  return {decoded.begin(), decoded.size()};
}

}  // namespace

Query::Query(std::string_view encoded, std::initializer_list<std::string_view> allowed) {
  while (!encoded.empty()) {
    const std::string_view pair = encoded.substr(0, encoded.find('&'));
    encoded.remove_prefix(std::min(pair.size() + 1, encoded.size()));
    if (pair.empty()) continue;
    const size_t equals = std::min(pair.find('='), pair.size());
    const std::string name = decode_parameter(pair.substr(0, equals));
    if (std::ranges::find(allowed, name) == allowed.end()) {
      std::string known;
      for (const std::string_view each : allowed) known.append(known.empty() ? "" : ", ") += each;
      throw BadQuery("the parameter \"" + name + "\" is unknown; this route takes " +
                     (known.empty() ? "none" : known));
    }
    const std::string_view value = pair.substr(std::min(equals + 1, pair.size()));
    if (!values_.emplace(name, decode_parameter(value)).second) must_be(name, "given only once");
  }
}

std::optional<std::string> Query::text(const std::string& name) const {
  const auto found = values_.find(name);
  return found == values_.end() ? std::nullopt : std::optional(found->second);
}

std::string Query::required(const std::string& name) const {
  std::string value = text(name).value_or("");
  if (value.empty()) must_be(name, "present and not empty");
  return value;
}

std::optional<uint64_t> Query::number(const std::string& name, uint64_t least) const {
  const std::optional<std::string> digits = text(name);
  if (!digits) return std::nullopt;
  uint64_t value = 0;
  const char* const end = digits->data() + digits->size();
  const auto parsed = std::from_chars(digits->data(), end, value);
  if (parsed.ec != std::errc{} || parsed.ptr != end || value < least) {
    must_be(name, "a whole number from " + std::to_string(least) + " upwards");
  }
  return value;
}

bool Query::flag(const std::string& name) const {
  const std::string value = text(name).value_or("false");
  if (value != "true" && value != "false") must_be(name, "true or false");
  return value == "true";
}

void Query::must_be(const std::string& name, const std::string& wanted) {
  throw BadQuery("the parameter \"" + name + "\" must be " + wanted);
}

}  // namespace holdfast::daemon::http
