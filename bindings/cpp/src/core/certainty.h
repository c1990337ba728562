// Certainty: the instant until which a lease or a hold is certainly this client's (G4).
//
// The core sets it before it sends anything that could end the lease or the hold sooner. Any thread
// may read it, and may end it. An ended certainty never begins again. One that has merely run out
// does, if its session rides out an outage.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <limits>

#include "lockcore/base/time.h"

namespace holdfast::client {

class Certainty {
 public:
  explicit Certainty(base::Instant until) : until_ns_(until.ns) {}

  base::Instant until() const { return {until_ns_}; }  // long ago once it has ended
  base::Duration left(base::Instant now) const { return std::max(until(), now) - now; }
  bool has_ended() const { return until_ns_ == kEnded; }

  void set(base::Instant until) {
    int64_t before = until_ns_;
    while (before != kEnded && !until_ns_.compare_exchange_weak(before, until.ns)) continue;
  }
  // False: it had ended before.
  bool end() { return until_ns_.exchange(kEnded) != kEnded; }

 private:
  static constexpr int64_t kEnded = std::numeric_limits<int64_t>::min();
  std::atomic<int64_t> until_ns_;
};

}  // namespace holdfast::client
