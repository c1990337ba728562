// Endpoints as people write them. The packages for Go, Node and Java read the same spellings, and
// tests/ecosystem/packages/settings_test.py has the table of them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::client {

struct GivenEndpoint {
  enum class Scheme : uint8_t { kNone, kHttp, kHttps };
  Scheme scheme = Scheme::kNone;
  std::string address;  // HOST:PORT, unix:PATH or cell:ID
};

// Splits at commas and white space. But a socket's path may have spaces: it ends at a comma, or
// before a word with a scheme or a port.
std::vector<std::string> split_endpoints(std::string_view list);

// Reads [http://|https://]HOST[:PORT][/], unix:PATH or cell:ID. nullopt: `why` says what is wrong.
std::optional<GivenEndpoint> parse_endpoint(std::string_view text, std::string& why);

}  // namespace holdfast::client
