#include "bindings/cli/wait/wait_estimate.h"

#include <algorithm>

namespace holdfast::cli {
namespace {

using std::chrono::milliseconds;

constexpr size_t kHolds = 50;                // that count
constexpr uint64_t kRevisionsBack = 20'000;  // in which they are looked for

std::optional<milliseconds> mean_hold(const std::vector<Event>& lately) {
  milliseconds sum{0};
  int64_t holds = 0;
  for (auto event = lately.rbegin(); event != lately.rend() && holds < int64_t{kHolds}; ++event) {
    const bool ends = event->type == "release" || event->type == "expire" || event->type == "force";
    if (!ends) continue;
    sum += event->held;
    ++holds;
  }
  if (holds == 0) return std::nullopt;
  return sum / holds;
}

// Until those are gone who hold it now, and a lock-delay is over.
milliseconds until_free(const LockInfo& lock, milliseconds mean) {
  milliseconds left = lock.delay_remaining;
  for (const Holder& holder : lock.holders) left = std::max(left, mean - holder.age);
  return left;
}

bool go_with_all(const std::vector<Mode>& group, Mode mode) {
  return std::ranges::all_of(group, [mode](Mode other) { return go_together(mode, other); });
}

Estimates of_semaphore(const LockInfo& lock, milliseconds first, milliseconds mean) {
  Estimates estimates;
  uint64_t ahead = 0;
  for (const Waiter& waiter : lock.waiters) {
    estimates.push_back(first + mean * (ahead / std::max<uint64_t>(1, lock.capacity)));
    ahead += waiter.permits;
  }
  return estimates;
}

Estimates of_modes(const LockInfo& lock, milliseconds first, milliseconds mean) {
  Estimates estimates;
  std::vector<Mode> group;
  milliseconds wait = first;
  for (const Waiter& waiter : lock.waiters) {
    const Mode mode = mode_named(waiter.mode).value_or(Mode::exclusive);
    if (!go_with_all(group, mode)) {
      wait += mean;
      group.clear();
    }
    group.push_back(mode);
    estimates.push_back(wait);
  }
  return estimates;
}

}  // namespace

Estimates estimate_waits(const LockInfo& lock, const std::vector<Event>& lately) {
  const std::optional<milliseconds> mean = mean_hold(lately);
  if (!mean || !lock.drain.empty()) return Estimates(lock.waiters.size());
  const milliseconds first = until_free(lock, *mean);
  return lock.kind == "semaphore" ? of_semaphore(lock, first, *mean) : of_modes(lock, first, *mean);
}

Estimates estimate_waits(Cell& cell, const LockInfo& lock) {
  if (lock.waiters.empty()) return {};
  EventsQuery query;
  query.name = lock.name;
  query.exact = true;
  query.after = lock.revision > kRevisionsBack ? lock.revision - kRevisionsBack : 0;
  return estimate_waits(lock, cell.history(query));
}

}  // namespace holdfast::cli
