#include "rpc/loop/boottime.h"

#include <sys/timerfd.h>

#include <algorithm>

namespace holdfast::rpc {
namespace {

constexpr int64_t kSecondNs = 1'000'000'000;
// Not cut short: slewing makes it a millisecond late at most, and it ends the waking early.
constexpr base::Duration kShortSleep = base::Duration::from_ms(8);

constinit BootClock boot_clock;

int64_t read_clock(clockid_t clock) {
  timespec now{};
  clock_gettime(clock, &now);
  return int64_t{now.tv_sec} * kSecondNs + now.tv_nsec;
}

}  // namespace

base::Instant boottime_now() {
  return {boot_clock.now(read_clock)};
}

// In this order: what passes between the readings makes the result earlier.
int64_t slewed_boottime(base::Instant at) {
  const int64_t shown = read_clock(CLOCK_BOOTTIME);
  return shown + least_on_slewed(at - boottime_now()).ns;
}

void arm_timerfd(int timer, base::Instant at) {
  itimerspec when{};
  if (at != base::kNever) {
    const int64_t shown = read_clock(CLOCK_BOOTTIME);
    const base::Duration left = at - boottime_now();
    const base::Duration sleep = left <= kShortSleep ? left : least_on_slewed(left);
    const int64_t wake = std::max<int64_t>(shown + sleep.ns, 1);  // 0 would disarm it
    when.it_value = {static_cast<time_t>(wake / kSecondNs), static_cast<long>(wake % kSecondNs)};
  }
  timerfd_settime(timer, TFD_TIMER_ABSTIME, &when, nullptr);
}

}  // namespace holdfast::rpc
