// HTTP/1.1 on one stream: one request at a time, with limits on slow senders and slow readers.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <functional>

#include "daemon/http/message.h"
#include "rpc/net/buffered_stream.h"

namespace holdfast::daemon::http {

// What one connection leads to.
struct Site {
  // The promise is dropped if the client hangs up.
  std::function<kj::Promise<Answer>(Request)> answer;
  // For bytes that are no request, with as much of one as was read. The connection ends after it.
  std::function<Answer(const Fault&, const Request&)> refuse;
  size_t max_body_bytes = kMaxBodyBytes;
  int64_t arrival_ms = kRequestArrivalMs;
  int64_t idle_ms = kIdleConnectionMs;
  std::function<bool()> must_end = [] { return false; };  // asked before each answer
  // For the header Holdfast-Cell; 0 omits it. Asked when the answer is sent, because a node may
  // join a cell while a request is open.
  std::function<uint64_t()> cell = [] { return uint64_t{0}; };
};

// Resolves when the stream may be closed. The stream must outlive the promise.
kj::Promise<void> serve_connection(kj::Timer& timer, rpc::BufferedStream& stream, Site site);

}  // namespace holdfast::daemon::http
