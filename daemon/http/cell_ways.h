// The Cell capabilities of HTTP's callers: this node's own, or another member's through Relay (A3).
//
// All connections of one proven caller share a way. Else each short-lived client of a follower
// would cost a second handshake.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "daemon/http/outcome.h"
#include "daemon/services/client_service.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::daemon::http {

// A node refuses a connection that keeps more than 4096 client capabilities.
constexpr size_t kMaxCallsPerWay = 2048;
constexpr size_t kMaxRecordsPerWay = 1024;
// A node stops reading a connection whose open calls are too large. So a call counts once more for
// each so many bytes.
constexpr size_t kBytesPerCall = 4096;
constexpr int64_t kIdleWayMs = 60'000;
static_assert(kMaxCallsPerWay * kBytesPerCall + kMaxBodyBytes < rpc::kMaxUnansweredCallBytes);

// It keeps the capabilities of client records, since asking for one costs as much as a command.
struct CellOfWay {
  operator wire::Cell::Client&() { return capability; }
  wire::ClientRecord::Client& record_of(base::ClientId client);

  wire::Cell::Client capability = nullptr;
  bool is_local = false;  // it is this node's own
  std::map<base::ClientId, wire::ClientRecord::Client> records;
};

class CellWays {
 public:
  using Attempt = std::function<kj::Promise<Outcome>(CellOfWay& cell)>;

  CellWays(kj::Timer& timer, ClientService& service) : timer_(timer), service_(service) {}

  // Makes the attempt on that member's Cell, under the connection's name. The outcome is
  // `unavailable` if the way breaks, or if the member led and this node learns that it no longer
  // does. `attempt` must outlive the promise. `bytes` is about the size of what it sends.
  kj::Promise<Outcome> call(rpc::ConnectionHandle& connection, base::NodeId member, size_t bytes,
                            const Attempt& attempt);

 private:
  struct Way;

  // Null: this node has no room for another connection.
  std::shared_ptr<Way> find_or_open(rpc::ConnectionHandle& connection, base::NodeId member);
  kj::Promise<void> open(Way& way, const rpc::Proof& proof);
  kj::Promise<void> review();

  kj::Timer& timer_;
  ClientService& service_;
  std::multimap<std::string, std::shared_ptr<Way>> ways_;  // by caller
  bool is_reviewing_ = false;
  kj::Promise<void> reviewing_ = nullptr;
};

}  // namespace holdfast::daemon::http
