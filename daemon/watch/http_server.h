// HTTP for whoever watches this node: libmicrohttpd on the daemon's own loop.
//
// The library has no thread here. The loop watches its epoll descriptor and keeps its timeouts, and
// the handler is called between two events of the node, so it may read whatever the loop's thread
// may. What strangers can use up is bounded by the limits below.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "rpc/address.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::daemon {

// One more ends the connection that has gone longest without a request: a probe always gets in.
constexpr unsigned kMaxHttpConnections = 64;
constexpr unsigned kHttpTimeoutS = 5;                      // without a byte in either direction
constexpr size_t kHttpConnectionBytes = size_t{8} * 1024;  // for a request's line and headers

struct HttpRequest {
  std::string_view path;
  bool verbose = false;  // ?verbose
};

struct HttpAnswer {
  unsigned status = 200;
  std::string body;
  const char* type = "text/plain; charset=utf-8";
};

class HttpServer {
 public:
  using Handler = std::function<HttpAnswer(const HttpRequest&)>;

  // GET and HEAD come to the handler, everything else is refused.
  HttpServer(rpc::UvEventPort& port, Handler handler);
  ~HttpServer();  // closes all connections

  void serve(kj::AutoCloseFd socket);  // one that was accepted

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace holdfast::daemon
