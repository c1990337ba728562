// Parses a connection's bytes into requests, using Boost.Beast. The result doesn't depend on how
// the input is split across reads.
#pragma once

#include <memory>
#include <string_view>

#include "daemon/http/message.h"

namespace holdfast::daemon::http {

class Parser {
 public:
  enum class Step : uint8_t { kNeedsMore, kComplete, kFault };

  explicit Parser(size_t max_body_bytes);
  ~Parser();

  // Consumes bytes from the front of `input`. The caller passes the remainder again, followed by
  // any new data. After kFault, the rest of the connection's input can't be parsed.
  Step feed(std::string_view& input);
  // Returns the request after kComplete, and resets the parser for the next one.
  Request take();

  bool has_head() const;
  const Request& request() const;  // the part that has been parsed so far
  const Fault& fault() const;

 private:
  class Beast;
  const size_t max_body_bytes_;
  std::unique_ptr<Beast> beast_;
};

}  // namespace holdfast::daemon::http
