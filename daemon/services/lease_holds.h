// What the response to a renewal over HTTP says about the lease.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "lockcore/base/ids.h"

namespace holdfast::daemon {

using Hold = std::pair<std::string, base::Token>;  // the lock and the token

struct LeaseHolds {
  bool is_truncated() const { return holds.size() < hold_count; }

  uint64_t ttl_ms = 0;
  std::vector<Hold> holds;  // at most a message full
  uint64_t hold_count = 0;
};

// Reads a wire::LeaseInfo, or the group `renewed` of a wire::SessionResult.
template <class WireReader>
LeaseHolds read_lease_holds(WireReader from) {
  LeaseHolds lease{from.getTtlMs(), {}, from.getHoldCount()};
  const auto holds = from.getHolds();
  lease.holds.reserve(holds.size());
  for (const auto hold : holds) {
    const auto lock = hold.getLock();
    lease.holds.emplace_back(std::string(lock.begin(), lock.size()), base::Token{hold.getToken()});
  }
  return lease;
}

}  // namespace holdfast::daemon
