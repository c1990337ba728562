// Patience: the one rule for giving up a connection (G11).
//
// A late connection and a dead one look alike, so the client doesn't choose:
//
// 1. When a connection is overdue, the client dials anew. It keeps its oldest connection to that
//    node, and goes on renewing there. A newer one that is overdue too closes.
// 2. The connection that answers first takes all calls, and the other one closes.
// 3. The kept connection also closes when its first unanswered renewal is a TTL old.
//
// So no answer is thrown away while it could save a lease. The time until a connection is overdue
// only weighs the price of a dial. It counts from the last sign of life, and is the longer of:
//
// - least_wait(): the limit of its kind and a round trip. With leases, at least a third of the time
//   until a lease or a call needs the leader, up to 5 s, since a crowd's dials would bury a node.
// - link_wait(): what a thin or long link may need, since a new connection that answers first makes
//   a large transfer begin again. It doubles each time that the node was overdue, but takes at most
//   half of the time that a lease has left. For a dial it doubles only once, unless the dial goes
//   through a relay to a node that others name as the leader. A connection's first response gets at
//   least 1.5 times as long as the dial took.
//
// Router and Lifeline carry the rule out for their connections. At a load balancer, Router also
// overlaps its new connections (router_attempts.cc).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "lockcore/base/time.h"

namespace holdfast::client {

// The limits, by the kind of connection. A dial has its limit again for the TLS handshake.
constexpr base::Duration kConnectTimeout = base::Duration::from_ms(2000);
constexpr base::Duration kDeafToLeader = base::Duration::from_ms(500);
constexpr base::Duration kLifelineSilence = base::Duration::from_ms(1000);
constexpr base::Duration kDeadConnection = base::Duration::from_ms(3000);

constexpr base::Duration kThinLinkPerByte{8'000};  // what a byte takes at 1 Mbit/s

// Only time undoes the doubling. An answer doesn't: each new connection answers its first question.
constexpr base::Duration kForgetOverdue = base::Duration::from_ms(60'000);

// A connection that owes an answer, and what depends on it.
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
  base::Instant since = base::kNever;       // kNever: it owes nothing
  base::Instant needed_by = base::kNever;   // by a lease or a call; kNever: there is no lease
  base::Instant leases_end = base::kNever;  // the first of those that depend on this connection
  base::Duration farthest = {};             // the longest round trip to any node
  size_t upload_bytes = 0;                  // of unanswered commands
  bool is_mid_answer = false;               // the last that came was a part of a large answer
};

// Of the connections to one node.
class Patience {
 public:
  void on_dialled(base::Instant now);
  void on_heard(base::Instant now);  // the connection was accepted, or bytes have arrived
  void on_answer(base::Duration took, base::Instant now);
  void on_overdue(base::Instant now);  // a connection that was up

  bool is_accepted() const { return connect_time_.has_value(); }
  base::Instant heard_at() const { return heard_at_; }  // or dialled
  base::Duration round_trip() const;
  base::Duration time_to_accept() const;  // what a connect to a healthy host may take
  base::Instant overdue_at(Silence silence) const;
  base::Duration least_wait(const Silence& silence) const;

 private:
  base::Duration link_wait(const Silence& silence) const;
  int doublings(base::Instant at) const { return at < forget_at_ ? doublings_ : 0; }

  base::Instant heard_at_;
  std::optional<base::Duration> connect_time_;
  std::optional<base::Duration> quickest_;            // answer on this connection
  std::optional<base::Duration> earlier_round_trip_;  // of the last accepted connection
  int doublings_ = 0;
  base::Instant forget_at_;
};

}  // namespace holdfast::client
