// A stream: many concurrent requests of the API on one WebSocket (docs/http.md).
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <functional>

#include "daemon/http/exchange.h"
#include "daemon/http/start_queue.h"
#include "rpc/net/buffered_stream.h"

namespace holdfast::daemon::http {

// G10: a stream's pending requests, and their bytes. Renewals count separately, so that no other
// request can take their place. Beyond a limit a request gets 503, and the node keeps reading.
constexpr size_t kMaxStreamRequests = 16'384;
constexpr size_t kMaxStreamRequestBytes = size_t{16} * 1024 * 1024;
constexpr size_t kMaxStreamRenewalBytes = size_t{4} * 1024 * 1024;

// What a client needs to choose among its streams.
struct NodeState {
  uint64_t cell = 0;
  uint64_t node = 0;    // 0: the caller is rejected, and may learn only the cell
  uint64_t leader = 0;  // 0: unknown
  uint64_t ballot = 0;  // the round of that leader's ballot
  uint64_t members = 0;
  bool retire = false;  // the client should replace this stream

  bool operator==(const NodeState&) const = default;
};

struct StreamSite {
  Request opening;  // its Host and User-Agent apply to all requests
  std::function<kj::Promise<Answer>(Request)> answer;
  std::function<NodeState()> state;
  // Resolves once the leader has changed, or after this many milliseconds.
  std::function<kj::Promise<void>(int64_t timeout_ms)> when_news;
};

// The route's handler. Its response has status 101 if the request opens a stream.
Handler get_stream;

// Serves a connection that has got that response, and resolves when it may be closed. The queue and
// the connection must outlive the promise.
kj::Promise<void> serve_stream(kj::Timer& timer, StartQueue& starts,
                               rpc::BufferedStream& connection, StreamSite site);

}  // namespace holdfast::daemon::http
