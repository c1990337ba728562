// Turns a connection's bytes into requests, with Boost.Beast's parser. The result doesn't depend
// on how the bytes are cut.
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

  // Takes bytes off the front of `input`. The caller passes the rest again, with what came since.
  // After a fault the connection's bytes mean nothing more.
  Step feed(std::string_view& input);
  // After kComplete. The parser is then ready for the next request.
  Request take();

  bool has_head() const;
  const Request& request() const;  // as much of it as has come
  const Fault& fault() const;

 private:
  class Beast;
  const size_t max_body_bytes_;
  std::unique_ptr<Beast> beast_;
};

}  // namespace holdfast::daemon::http
