#include "lockcore/paxos/log/trim.h"

#include <algorithm>

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

base::Slot first_to_retain(const Log& log, const Options& options, base::Slot needed) {
  constexpr uint64_t kMore = base::kLogForFollowers;
  const LogSizes& sizes = log.sizes();
  base::Slot first = std::min(sizes.first_within(options.log_slots, options.log_bytes), needed);
  first = std::max(first, sizes.first_within(options.log_slots * kMore, options.log_bytes * kMore));
  // After a crash the node replays the log from the recorded slot.
  if (!HF_MUTANT(trimmed_before_recorded)) first = std::min(first, log.recorded().next());
  return sizes.first_behind(first, base::kMaxTrimmedPieces);
}

base::Slot oldest_useful_snapshot(const Log& log, const Options& options) {
  const base::Slot kept = log.sizes().first_within(options.log_slots, options.log_bytes);
  return {std::max(log.first_retained(), std::min(kept, log.recorded().next())).value - 1};
}

}  // namespace holdfast::paxos
