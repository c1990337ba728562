// Runs TLS handshakes, which cost far more than calls, on worker threads. The event loop can then
// keep renewing leases while thousands of clients reconnect after a failover.
//
// Handshake steps wait in one queue (lane) per host, served round-robin, so a flood from one host
// delays another by only one step. Peer links have separate lanes, which get every other step.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <memory>
#include <string>

#include "rpc/loop/uv_event_port.h"
#include "rpc/net/tls_handshake.h"

namespace holdfast::daemon {

// Limits on unfinished incoming handshakes, each of which uses tens of kilobytes.
constexpr size_t kMaxHandshakesPerHost = 512;
constexpr size_t kMaxHandshakes = 4096;  // for clients and for peers, separately

class Handshakes {
 public:
  struct Lane {
    bool is_of_peers = false;
    std::string host;
  };

  explicit Handshakes(rpc::UvEventPort& port);
  ~Handshakes();
  KJ_DISALLOW_COPY(Handshakes);

  // Returns the function that runs the steps of one handshake on the worker threads.
  rpc::RunStep runner(Lane lane);
  // Performs an incoming handshake. At a limit, it evicts the handshake that has waited longest for
  // its client, if that wait is long enough. At the overall limit, it may instead evict the newest
  // handshake of the host that has the most. If it can evict none, it fails.
  kj::Promise<void> accept(rpc::BufferedStream& stream, const rpc::TlsContext& context, Lane lane);
  uint64_t dropped_total() const;  // handshakes evicted or rejected at a limit

 private:
  struct State;
  class Place;
  const std::shared_ptr<State> state_;  // shared with the promises
};

}  // namespace holdfast::daemon
