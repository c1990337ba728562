// Parsing of the endpoints that users configure. The Go, Node and Java clients accept the same
// syntax, which tests/ecosystem/packages/settings_test.py lists.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lockcore/base/ids.h"

namespace holdfast::client {

struct GivenEndpoint {
  enum class Scheme : uint8_t { kNone, kHttp, kHttps };
  Scheme scheme = Scheme::kNone;
  std::string address;                    // HOST:PORT or unix:PATH
  std::optional<base::CellId> cell = {};  // set instead of an address, for cell:ID
};

// Whether the text is 16 hex digits, as `lockctl status` prints a cell's ID.
bool looks_like_cell_id(std::string_view text);

// Splits at commas and white space. A socket path may contain spaces, so it ends only at a comma,
// or before "cell" or a word with a scheme or a port. "cell ID" and "cell=ID" become cell:ID.
std::vector<std::string> split_endpoints(std::string_view list);

// Parses [http://|https://]HOST[:PORT][/], unix:PATH or cell:ID. Sets `why` if it returns nullopt.
std::optional<GivenEndpoint> parse_endpoint(std::string_view text, std::string& why);

}  // namespace holdfast::client
