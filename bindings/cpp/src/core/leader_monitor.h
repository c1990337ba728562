// LeaderMonitor: detects a leader that has stopped responding while its connection stays open.
//
// If a request is pending and nothing has arrived for a while, the router pings the leader with a
// status request. If that gets no response either, the router doubts the leader.
#pragma once

#include <algorithm>

#include "lockcore/base/time.h"

namespace holdfast::client {

// How long the leader may be silent before a ping. The second applies if only acquires are waiting.
constexpr base::Duration kPatience = base::Duration::from_ms(400);
constexpr base::Duration kQueuedPatience = base::Duration::from_ms(2000);
// The bounds of a ping's timeout, to which a round trip is added.
constexpr base::Duration kPingWait = base::Duration::from_ms(200);
constexpr base::Duration kMinPingWait = base::Duration::from_ms(50);

class LeaderMonitor {
 public:
  // The kinds of requests that are waiting for the leader.
  struct Load {
    bool ordinary = false;
    bool queued = false;
  };

  base::Instant heard_at() const { return heard_at_; }
  base::Instant next_timer() const { return std::min(check_at_, ping_until_); }
  bool is_ping_overdue(base::Instant now) const { return ping_until_ <= now; }

  void start(base::Instant now);  // for a new leader
  void stop() { check_at_ = ping_until_ = base::kNever; }
  void on_connected(base::Instant now) { heard_at_ = now; }
  void on_heard(base::Instant now);
  void on_status(const Load& load, base::Instant now);  // a status says that the node leads
  void on_sent(base::Duration patience, bool has_leader, base::Instant now);
  void on_idle();
  // Returns true if the caller must ping the leader now.
  bool on_timer(const Load& load, base::Duration round_trip, base::Instant now);

 private:
  base::Instant heard_at_;
  base::Instant check_at_ = base::kNever;
  base::Instant ping_until_ = base::kNever;  // kNever: no ping is pending
  base::Duration patience_ = kPatience;      // the shortest of the requests since the last status
  bool sent_since_status_ = false;
  bool sent_since_heard_ = false;
};

}  // namespace holdfast::client
