// Parses the query string of a URL.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

namespace holdfast::daemon::http {

struct BadQuery : std::runtime_error {
  using std::runtime_error::runtime_error;
};

// All methods throw BadQuery, whose text names the parameter.
class Query {
 public:
  // Decodes %XX as a byte and + as a space. Only `allowed` names may appear, and each only once.
  Query(std::string_view encoded, std::initializer_list<std::string_view> allowed);

  std::optional<std::string> text(const std::string& name) const;
  std::string required(const std::string& name) const;
  std::optional<uint64_t> number(const std::string& name, uint64_t least = 0) const;
  bool flag(const std::string& name) const;

  [[noreturn]] static void must_be(const std::string& name, const std::string& wanted);

 private:
  std::map<std::string, std::string> values_;
};

}  // namespace holdfast::daemon::http
