// The clock by which leases run: the time since the machine's boot.
//
// It goes on while the machine sleeps, as CLOCK_BOOTTIME does. But NTP slews CLOCK_BOOTTIME, by 8 %
// with chrony's defaults, and leases need rates within 1 %. So this is CLOCK_MONOTONIC_RAW, which
// NTP leaves alone but which stops in sleep, plus the time that the machine slept:
// docs/guarantees.md, "Lease time and clocks". One reading takes three of the vDSO's, some 100 ns.
//
// The kernel has no timers on it. arm_timerfd() wakes early; whoever is woken looks at this clock.
// Thread-safe and async-signal-safe.
#pragma once

#include <time.h>

#include <atomic>

#include "lockcore/base/time.h"

namespace holdfast::rpc {

// Read now. libuv's and KJ's own times are a turn old.
base::Instant boottime_now();

// NTP makes CLOCK_BOOTTIME and CLOCK_MONOTONIC run slower or faster than this clock, by so much at
// most.
constexpr int64_t kMaxSlewPerMille = 110;
// How much passes on those two, at least, while `left` passes here.
constexpr base::Duration least_on_slewed(base::Duration left) {
  return left - (left / 1000 + base::Duration{1}) * kMaxSlewPerMille;
}

// A reading of CLOCK_BOOTTIME, in ns, that comes no later than `at`, however it is slewed until
// then: for programs that look at that clock.
int64_t slewed_boottime(base::Instant at);

// Lets a timerfd on CLOCK_BOOTTIME fire before `at`, the earlier the further off that is, or a
// millisecond after it at most. kNever: not at all.
void arm_timerfd(int timer, base::Instant at);

// How it is read. `read` gives a kernel clock's time in ns; tests have clocks of their own.
class BootClock {
 public:
  template <class Read>
  int64_t now(Read read) {
    int64_t slept = slept_.load(std::memory_order_relaxed);
    const int64_t before = read(CLOCK_MONOTONIC);
    const int64_t beyond = read(CLOCK_BOOTTIME) - before - slept;
    // What is beyond has passed between the two readings, unless it is too much.
    if (beyond < 0 || beyond >= kTogether) slept = look_closely(slept, read);
    return read(CLOCK_MONOTONIC_RAW) + slept;
  }

 private:
  static constexpr int64_t kTogether = 100'000;  // 0.1 ms
  static constexpr int kMostLooks = 8;

  // Both clocks are slewed alike, so CLOCK_BOOTTIME - CLOCK_MONOTONIC changes by sleep alone. But
  // this thread may have been preempted between the readings, and that is no sleep: so what is
  // known stays unless it contradicts them, and what takes its place is never too much. Hence the
  // clock doesn't turn back, and is behind by kTogether at most.
  template <class Read>
  int64_t look_closely(int64_t slept, Read read) {
    for (int looks = 1;; ++looks) {
      const int64_t before = read(CLOCK_MONOTONIC);
      const int64_t boottime = read(CLOCK_BOOTTIME);
      const int64_t after = read(CLOCK_MONOTONIC);
      if (after - before >= kTogether && looks < kMostLooks) continue;
      const int64_t least = boottime - after;
      if (least <= slept && slept <= boottime - before) return slept;
      // It fails if another thread has just noticed the same: then that one's word is looked at.
      if (slept_.compare_exchange_strong(slept, least, std::memory_order_relaxed)) return least;
    }
  }

  std::atomic<int64_t> slept_{0};  // since the boot
};

}  // namespace holdfast::rpc
