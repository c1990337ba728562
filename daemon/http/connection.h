// HTTP/1.1 on one stream: one request at a time, with limits on slow senders and slow readers.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <functional>

#include "daemon/http/message.h"
#include "rpc/net/buffered_stream.h"

namespace holdfast::daemon::http {

// The request handlers and limits for a connection.
struct Site {
  // Handles a request. The promise is dropped if the client disconnects.
  std::function<kj::Promise<Answer>(Request)> answer;
  // Builds the response to a malformed or oversized request, given the part that was parsed. The
  // connection is then closed.
  std::function<Answer(const Fault&, const Request&)> refuse;
  size_t max_body_bytes = kMaxBodyBytes;
  int64_t arrival_ms = kRequestArrivalMs;
  int64_t idle_ms = kIdleConnectionMs;
  std::function<bool()> must_end = [] { return false; };  // true: close after this response
  // Returns the ID for the Holdfast-Cell header; 0 omits it. Called when the response is sent,
  // because a node may join a cell while a request is pending.
  std::function<uint64_t()> cell = [] { return uint64_t{0}; };
};

// Resolves when the stream may be closed, or once a response has switched it to another protocol.
// The stream must outlive the promise.
kj::Promise<void> serve_connection(kj::Timer& timer, rpc::BufferedStream& stream, Site site);

}  // namespace holdfast::daemon::http
