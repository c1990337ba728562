// From the id of a session and the body of a request to a numbered command (G7).
//
// All nodes and all releases must make the same command and number of the same request. Else a
// repeat on another node would take effect again.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "lockcore/locks/command.h"
#include "rpc/json/reader.h"

namespace holdfast::daemon::http {

constexpr uint64_t kMaxSeq = uint64_t{1} << 32;
constexpr int64_t kShortestWaitMs = 100;
constexpr int64_t kLongestWaitMs = 25'000;  // below the timeouts of common proxies

// The id holds all that a node needs to know, so no node keeps anything about a session.
struct SessionId {
  uint64_t cell = 0;
  base::ClientId client;
  base::LeaseId lease;
  uint64_t ttl_ms = 0;

  static std::optional<SessionId> parse(std::string_view text);
  std::string text() const;
};

struct Change {
  uint64_t seq = 0;
  locks::Command command;
  int64_t wait_ms = 0;  // after so long in the queue it is answered `queued`; 0: it doesn't queue
};

// These throw rpc::JsonError. `owner` has the defaults.
locks::OpenLease read_open(const rpc::JsonPlace& body, base::Owner owner);
Change read_acquire(const rpc::JsonPlace& body, const SessionId& session);
Change read_release(const rpc::JsonPlace& body, const SessionId& session);
Change read_cancel(const rpc::JsonPlace& body, const SessionId& session);
Change read_txn(const rpc::JsonPlace& body, const SessionId& session);

// The first and the last command of a session. Their numbers lie outside those of any seq.
locks::Command opening_command(base::ClientId client, locks::OpenLease open);
locks::Command closing_command(const SessionId& session);

}  // namespace holdfast::daemon::http
