// Endpoint: one address, and the owner of all connections to it. Calls use the current connection.
// An overdue one (patience.h) and racing attempts (router_attempts.cc) wait for a response.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "bindings/cpp/src/core/connection.h"

namespace holdfast::client {

class Endpoint {
 public:
  enum class Slot : uint8_t { kNone, kCurrent, kOverdue, kRacing };

  // What failed connections have shown about this address.
  struct Failures {
    base::Instant last_at;
    base::Instant retry_at;  // while backing off
    base::Duration backoff;
    uint32_t turn = 0;               // selects the resolved address that a dial tries first
    bool is_absent = false;          // the last connection closed without any response
    bool was_silent = false;         // the last connection was overdue
    bool was_mute = false;           // the overdue connection had been established
    std::string last_error;          // why the node is unreachable; empty if it isn't
    std::string earlier_error;       // like last_error, but kept until the node responds
    std::string stranger;            // describes the wrong cell that responded here, if any
    std::optional<Failure> refusal;  // set if TLS or a ban rejected the last attempt
    std::vector<uint32_t> relays;    // that failed since the node last responded; newest last
  };

  Endpoint(std::string at, bool displaced) : address(std::move(at)), is_displaced(displaced) {}

  // Null if there is no such connection.
  Connection* current() { return current_ ? &*current_ : nullptr; }
  const Connection* current() const { return current_ ? &*current_ : nullptr; }
  const Connection* overdue() const { return overdue_ ? &overdue_->connection : nullptr; }
  Slot slot_of(ConnectionId id) const;
  std::vector<ConnectionId> racing(bool only_unaccepted = false) const;
  size_t earlier_attempts() const { return racing_.size() + closed_attempts_; }

  // About the current connection. Without one, the endpoint is backing off or idle.
  ConnectionId connection() const { return current_ ? current_->id : 0; }
  bool is_connecting() const { return current_ && !is_up(); }
  bool is_up() const { return current_ && current_->state != Connection::State::kConnecting; }
  bool is_identified() const {
    return is_up() && current_->state == Connection::State::kIdentified;
  }
  bool is_backing_off() const { return !current_ && has_failed_; }
  bool is_idle() const { return !current_ && !has_failed_; }
  const Observed& seen() const { return current_ ? current_->seen : last_seen_; }
  const ShownCell& cell() const { return seen().cell; }
  const Patience& patience() const { return seen().patience; }

  // Only these five functions move a connection into a slot.
  void connect(ConnectionId id, base::Instant now, Effects& fx);
  void demote();  // the current attempt becomes a racing one
  // Makes a racing or the overdue connection current. Returns a connection to close, or 0.
  ConnectionId promote(ConnectionId id);
  // Makes a probe (router_probes.cc) the current connection. Returns one to close, or 0.
  ConnectionId replace(Connection probe);
  // The current connection is destroyed, unless it is `kept` as the overdue one.
  void fail(const std::string& why, base::Instant now, bool kept);

  void forget(ConnectionId id);  // destroys a connection without recording a failure
  void close_racing(Effects& fx);

  std::string address;
  // True if this entry is for the member that the cell lists at `address`, but a different member
  // responds there, because nodes have moved or a tunnel uses the address. It needs a relay.
  bool is_displaced = false;
  bool keep = true;  // a configured endpoint, or believed to be a member
  Failures failures;

 private:
  // If a demoted connection responds after all, its timeout and the failures of its replacements
  // no longer describe the address. So promote() reinstates the failures from before.
  struct Demoted {
    Connection connection;
    Failures earlier_failures;
    ConnectionId id() const { return connection.id; }
  };
  Demoted take_current();

  std::optional<Connection> current_;
  std::optional<Demoted> overdue_;
  std::vector<Demoted> racing_;
  size_t closed_attempts_ = 0;  // racing attempts that were closed to save descriptors
  Observed last_seen_;          // of the last current connection
  bool has_failed_ = false;
};

}  // namespace holdfast::client
