// What events come to in numbers, since this process began: for people who watch. It is no part of
// the state, so nodes differ in it.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "lockcore/base/histogram.h"
#include "lockcore/base/state_rows.h"

namespace holdfast::locks {

struct EventCounts {
  std::array<uint64_t, 6> grants{};  // by base::Mode
  base::Histogram waited_ms;         // each of these grants in its queue, by cell time
  base::Histogram held_ms;           // holds that ended, likewise
  uint64_t expirations = 0;          // of leases
  uint64_t deadlocks = 0;
  uint64_t rule_changes = 0;

  void add(const base::EventRow& event) {
    using base::EventType;
    if (event.type == EventType::kGrant) {
      ++grants[static_cast<size_t>(event.mode)];
      waited_ms.add(event.waited_ms);
    } else if (event.type == EventType::kRelease || event.type == EventType::kExpire ||
               event.type == EventType::kForce) {
      held_ms.add(event.held_ms);
    } else if (event.type == EventType::kLeaseExpire) {
      ++expirations;
    } else if (event.type == EventType::kDeadlock) {
      ++deadlocks;
    } else if (event.type == EventType::kPolicy) {
      rule_changes += std::string_view(event.cause).starts_with("rule") ? 1 : 0;
    }
  }
};

}  // namespace holdfast::locks
