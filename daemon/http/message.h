// HTTP requests and responses as plain data, and their limits (G10).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace holdfast::daemon::http {

constexpr size_t kMaxHeadBytes = size_t{8} * 1024;  // the request line and all headers
constexpr size_t kMaxBodyBytes = size_t{1024} * 1024;
constexpr int64_t kRequestArrivalMs = 10'000;  // from a request's first byte to its last
constexpr int64_t kMaxRenewalTimeoutMs = 30'000;
constexpr int64_t kIdleConnectionMs = 120'000;

struct Request {
  std::string method;
  std::string path;                 // not percent-decoded
  std::string query;                // not percent-decoded; without the question mark
  std::optional<std::string> host;  // HTTP/1.0 may leave it out
  std::string content_type;
  std::string user_agent;
  bool has_origin = false;
  bool expects_continue = false;
  bool keeps_alive = false;
  std::string body;
  std::optional<std::string> timeout_ms;  // the header Holdfast-Timeout-Ms
  std::string websocket_key;              // empty unless the request validly asks for a WebSocket

  bool operator==(const Request&) const = default;
};

// Why the input could not be parsed as a request.
struct Fault {
  enum class Kind : uint8_t {
    kNotHttp,
    kMalformed,
    kVersion,
    kLineTooLong,
    kHeadTooLarge,
    kBodyTooLarge,
  };
  Kind kind = Kind::kMalformed;
  std::string why;
};

// After this response, the connection no longer speaks HTTP.
constexpr unsigned kSwitchingProtocols = 101;

struct Answer {
  unsigned status = 200;  // 0: close the connection without responding
  std::string body = {};
  std::string_view type = "text/plain; charset=utf-8";
  std::string header = {};  // additional header lines, such as "Allow: GET"
  bool ends_connection = false;
  std::string leader = {};  // for the header Holdfast-Leader
};

}  // namespace holdfast::daemon::http
