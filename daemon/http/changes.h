// Converts a session ID and a request body into a command with an operation number (G7).
//
// All nodes and all releases must derive the same command and number from the same request.
// Otherwise a retry on another node would be executed a second time.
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

// The ID contains everything that a node needs, so the HTTP server keeps no state for a session.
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
  int64_t wait_ms = 0;  // how long to wait before responding `queued`; 0: never queues
};

// These parse a request body, and throw rpc::JsonError. `owner` supplies default owner fields.
locks::OpenLease read_open(const rpc::JsonPlace& body, base::Owner owner);
Change read_acquire(const rpc::JsonPlace& body, const SessionId& session);
Change read_release(const rpc::JsonPlace& body, const SessionId& session);
Change read_cancel(const rpc::JsonPlace& body, const SessionId& session);
Change read_txn(const rpc::JsonPlace& body, const SessionId& session);

// The first and the last command of a session. No seq maps to their operation numbers.
locks::Command opening_command(base::ClientId client, locks::OpenLease open);
locks::Command closing_command(const SessionId& session);

}  // namespace holdfast::daemon::http
