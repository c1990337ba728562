// HTTP for whoever watches this node, on the port of --http.
//
// The handler is called between two events of the node, so it may read whatever the loop's thread
// may. What strangers can use up is bounded by the limits below.
#pragma once

#include <kj/async.h>

#include <functional>
#include <list>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/http/message.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::daemon {

// One more ends the connection that has gone longest without a request: a probe always gets in.
constexpr unsigned kMaxHttpConnections = 64;
constexpr int64_t kHttpTimeoutMs = 5'000;  // for a request to begin, and to arrive

struct HttpRequest {
  std::string_view path;
  bool verbose = false;                     // ?verbose
  std::optional<std::string> purpose = {};  // ?for=
};

using HttpAnswer = http::Answer;

class HttpServer {
 public:
  using Handler = std::function<HttpAnswer(const HttpRequest&)>;

  // GET and HEAD come to the handler, everything else is refused.
  HttpServer(rpc::UvEventPort& port, Handler handler);
  ~HttpServer();  // closes all connections

  void serve(kj::AutoCloseFd socket);  // one that was accepted

 private:
  struct Watcher;

  rpc::UvEventPort& port_;
  const Handler handler_;
  std::list<Watcher> watchers_;  // by their last request
};

}  // namespace holdfast::daemon
