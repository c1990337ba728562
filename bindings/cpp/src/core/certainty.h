// Certainty: the time until which this client is guaranteed to own a lease or a hold (G4).
//
// The core updates it before sending anything that could make the lease or hold end sooner. Any
// thread may read it or call end(), which is permanent. Expiry is not permanent: if a session
// rides out an outage, a renewal extends its certainty again.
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

  base::Instant until() const { return {until_ns_}; }  // in the distant past after end()
  base::Duration left(base::Instant now) const { return std::max(until(), now) - now; }
  bool has_ended() const { return until_ns_ == kEnded; }

  void set(base::Instant until) {
    int64_t before = until_ns_;
    while (before != kEnded && !until_ns_.compare_exchange_weak(before, until.ns)) continue;
  }
  // Returns false if end() was already called.
  bool end() { return until_ns_.exchange(kEnded) != kEnded; }

 private:
  static constexpr int64_t kEnded = std::numeric_limits<int64_t>::min();
  std::atomic<int64_t> until_ns_;
};

}  // namespace holdfast::client
