// Feeds bytes to HTTP's parser in pieces, as a connection does.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/http/parser.h"

namespace holdfast::daemon::http {

struct Parsed {
  std::vector<Request> requests;
  std::optional<Fault::Kind> fault;

  bool operator==(const Parsed&) const = default;
};

// The first piece has `first` bytes, and each later one `step`.
inline Parsed parse_in_pieces(std::string_view bytes, size_t first, size_t step) {
  Parser parser(kMaxBodyBytes);
  Parsed parsed;
  std::vector<char> buffer;
  for (size_t size = first; !bytes.empty(); size = step) {
    const std::string_view piece = bytes.substr(0, size);
    bytes.remove_prefix(piece.size());
    buffer.insert(buffer.end(), piece.begin(), piece.end());
    buffer.shrink_to_fit();  // so that a sanitizer notices a read beyond the input
    std::string_view input(buffer.data(), buffer.size());
    Parser::Step result = parser.feed(input);
    for (; result == Parser::Step::kComplete; result = parser.feed(input)) {
      parsed.requests.push_back(parser.take());
    }
    if (result == Parser::Step::kFault) {
      parsed.fault = parser.fault().kind;
      break;
    }
    buffer.erase(buffer.begin(), buffer.end() - static_cast<std::ptrdiff_t>(input.size()));
  }
  return parsed;
}

}  // namespace holdfast::daemon::http
