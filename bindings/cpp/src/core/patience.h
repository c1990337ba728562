// Patience: decides when a connection is overdue and must be replaced (G11).
//
// A client can't tell a slow connection from a dead one, so it allows for both:
//
// 1. When a connection is overdue, the client opens a new one. It keeps its oldest connection to
//    the node, and continues to renew on it. A newer connection that becomes overdue is closed.
// 2. The connection that responds first takes over all calls, and the other is closed.
// 3. The kept connection is also closed when its first unanswered renewal is a TTL old.
//
// So a response that could still save a lease is never discarded, and the timeout only limits the
// cost of reconnecting. It counts from the last activity on the connection, and is the longer of:
//
// - least_wait(): the limit for this kind of connection, plus a round trip. With leases, it is at
//   least a third of the time until a lease or a call needs the leader, up to 5 s, because many
//   clients that reconnect at once would overload a node. A new connection in a busy leader's queue
//   gets three quarters of a lease's remaining time, also up to 5 s.
// - link_wait(): the time that a slow or distant link may need, because a large transfer restarts
//   if a new connection responds first. It doubles each time that the node was overdue, but is at
//   most half of a lease's remaining time. For a dial it doubles only once, unless the dial goes
//   through a relay to a node that others name as the leader. A connection's first response gets at
//   least 1.5 times as long as the dial took.
//
// Router and Lifeline apply this rule to their connections. For a load balancer, Router also
// overlaps its connection attempts (router_attempts.cc).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "lockcore/base/time.h"

namespace holdfast::client {

// The base timeouts for each kind of connection. A dial's timeout restarts for the TLS handshake.
constexpr base::Duration kConnectTimeout = base::Duration::from_ms(2000);
constexpr base::Duration kDeafToLeader = base::Duration::from_ms(500);
constexpr base::Duration kLifelineSilence = base::Duration::from_ms(1000);
constexpr base::Duration kDeadConnection = base::Duration::from_ms(3000);

constexpr base::Duration kThinLinkPerByte{8'000};  // the time to send one byte at 1 Mbit/s

// A doubled timeout is reset once no connection has been overdue for this long. A response doesn't
// reset it, because even on a slow link each new connection's first status request gets one.
constexpr base::Duration kForgetOverdue = base::Duration::from_ms(60'000);

// Describes a connection that is waiting for a response, and the deadlines that depend on it.
struct Silence {
  enum class Of : uint8_t {
    kDial,
    kDialAfterSilence,  // the last connection to that node was overdue
    kRelayedDial,       // a relay was asked for a node that others name as the leader
    kLeader,            // other nodes name this one as the leader
    kLifeline,
    kOther,
  };

  Of of = Of::kOther;
  base::Instant since = base::kNever;       // start of the wait; kNever: no response is pending
  base::Instant needed_by = base::kNever;   // when the leader is needed; kNever: no lease
  base::Instant leases_end = base::kNever;  // first deadline of a lease that uses this connection
  base::Duration farthest = {};             // the longest round trip to any node
  size_t upload_bytes = 0;                  // size of the unanswered commands
  bool is_mid_answer = false;               // a large response has partly arrived
  bool is_in_queue = false;                 // see Router::is_in_leaders_queue()
};

// Tracks the timing of the connections to one node, and computes their timeouts.
class Patience {
 public:
  void on_dialled(base::Instant now);
  void on_heard(base::Instant now);  // the connection was accepted, or bytes have arrived
  void on_answer(base::Duration took, base::Instant now);
  void on_overdue(base::Instant now);  // doubles the timeout for later connections

  bool is_accepted() const { return connect_time_.has_value(); }
  base::Instant heard_at() const { return heard_at_; }  // last activity, or the dial's start
  base::Duration round_trip() const;
  base::Duration time_to_accept() const;  // how long connecting to a healthy host may take
  base::Instant overdue_at(Silence silence) const;
  base::Duration least_wait(const Silence& silence) const;

 private:
  base::Duration link_wait(const Silence& silence) const;
  int doublings(base::Instant at) const { return at < forget_at_ ? doublings_ : 0; }

  base::Instant heard_at_;
  std::optional<base::Duration> connect_time_;
  std::optional<base::Duration> quickest_;            // the fastest response on this connection
  std::optional<base::Duration> earlier_round_trip_;  // of the last accepted connection
  int doublings_ = 0;
  base::Instant forget_at_;
};

}  // namespace holdfast::client
