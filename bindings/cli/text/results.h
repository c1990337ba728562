// What the verbs find out, as plain data: text and JSON are made of it.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "holdfast/holdfast.h"

namespace holdfast::cli {

// How long each waiter of a lock will presumably wait; parallel to LockInfo::waiters.
using Estimates = std::vector<std::optional<std::chrono::milliseconds>>;

struct BenchResult {
  std::string workload;
  uint64_t clients = 0;
  uint64_t connections = 0;
  double seconds = 0;
  uint64_t operations = 0;
  double ops_per_second = 0;
  double p50_us = 0, p90_us = 0, p99_us = 0, p999_us = 0, max_us = 0;
  uint64_t errors = 0;
  std::optional<Error> first_error;  // of the cell's; a timeout of the load's own has none
};

struct TortureResult {
  uint64_t clients = 0;
  double seconds = 0;
  uint64_t grants = 0;
  uint64_t not_acquired = 0;  // in time
  uint64_t unavailable = 0;   // calls that the cell didn't answer in time
  uint64_t leases_lost = 0;
  uint64_t fenced = 0;  // writes that came too late, as they may
  uint64_t violations = 0;
};

struct TopView {
  struct ContendedLock {
    std::string lock;
    uint64_t waiters = 0;
    int64_t oldest_since_ms = 0;  // unix time
    std::chrono::milliseconds longest{0};
  };
  struct LongWait {
    std::string lock;
    std::string lease;
    std::string where;  // host:pid
    std::string user;
    std::string program;
    int64_t since_ms = 0;
    std::chrono::milliseconds age{0};
  };
  struct BusyOwner {
    std::string where;
    std::string user;
    std::string program;
    uint64_t holds = 0;
  };

  CellStatus status;
  std::vector<ContendedLock> contended;  // those with most waiters first
  std::vector<LongWait> waits;           // the longest first
  std::vector<BusyOwner> owners;         // those with most holds first
};

}  // namespace holdfast::cli
