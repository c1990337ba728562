// TLS handshakes cost far more than calls do. They run on threads, so that the loop goes on
// renewing leases while thousands of clients come back after a failover.
//
// Steps wait in lanes, one for each host, and the lanes take turns: a flood from one host delays
// another by one step. The links between nodes have lanes of their own, which get every other turn.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <memory>
#include <string>

#include "rpc/loop/uv_event_port.h"
#include "rpc/net/tls_handshake.h"

namespace holdfast::daemon {

// Unfinished handshakes of connections that came in. Each holds some tens of kilobytes.
constexpr size_t kMaxHandshakesPerHost = 512;
constexpr size_t kMaxHandshakes = 4096;  // of clients, and as many of peers

class Handshakes {
 public:
  struct Lane {
    bool is_of_peers = false;
    std::string host;
  };

  explicit Handshakes(rpc::UvEventPort& port);
  ~Handshakes();
  KJ_DISALLOW_COPY(Handshakes);

  // For the steps of one handshake.
  rpc::RunStep runner(Lane lane);
  // The handshake of a connection that came in. At a limit it takes the place of the one that has
  // waited longest for its client, if that client has had its time. At the limit of all hosts, it
  // may also take the newest place of the host that has most. Else it fails.
  kj::Promise<void> accept(rpc::BufferedStream& stream, const rpc::TlsContext& context, Lane lane);
  uint64_t dropped_total() const;  // at a limit

 private:
  struct State;
  class Place;
  const std::shared_ptr<State> state_;  // shared with the promises
};

}  // namespace holdfast::daemon
