// ProbeSchedule: when to open the next probe through a load balancer (router_probes.cc).
//
// A client can't tell a node that is cut off from a cell that has no leader. In the first case only
// another connection saves its leases. In the second, each connection costs a struggling node a TLS
// handshake. So the delay doubles, but leaves room for further probes before a deadline.
#pragma once

#include <algorithm>
#include <cstdint>

#include "lockcore/base/random.h"
#include "lockcore/base/time.h"

namespace holdfast::client {

constexpr base::Duration kFirstProbeDelay = base::Duration::from_ms(1000);  // an ordinary election
constexpr base::Duration kMinProbeDelay = base::Duration::from_ms(500);
constexpr uint32_t kMaxProbeDoublings = 3;
// Only so many probes hurry for a call. A program that retries its calls always has one that is
// about to time out, and would otherwise never back off.
constexpr uint32_t kProbesForCalls = 5;

class ProbeSchedule {
 public:
  explicit ProbeSchedule(base::Random random) : random_(random) { draw_jitter(); }

  uint32_t count() const { return count_; }
  base::Instant next(base::Instant leases_end, base::Instant calls_end) const;

  // Only the first search starts the delay. A client without leases searches anew for each call,
  // and no single search may last as long as the delay.
  void on_search(base::Instant now) { since_ = std::min(since_, now); }
  void postpone(base::Instant now);  // restarts the delay, if it has started
  void on_ended(base::Instant now);
  void on_leader_found();

 private:
  void draw_jitter();

  base::Random random_;
  base::Instant since_ = base::kNever;  // the start of the delay
  uint32_t count_ = 0;                  // probes since a leader was last found
  int64_t jitter_percent_ = 0;
};

}  // namespace holdfast::client
