// Preloaded into a process: its clocks run otherwise than the machine's, from the first look on.
//
// SKEWED_CLOCK_RATE: all of them at so many times their rate, as on a machine whose clock source is
// wrong. SLEWED_CLOCK_RATE: those that NTP slews, which CLOCK_MONOTONIC_RAW isn't. What waits for
// time waits by the same clocks. The wall clock keeps its rate; it is WALL_CLOCK_AHEAD seconds off.
#include <dlfcn.h>
#include <poll.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>

namespace {

constexpr int64_t kSecond = 1'000'000'000;

int64_t real(clockid_t clock) {
  timespec now{};
  syscall(SYS_clock_gettime, clock, &now);
  return now.tv_sec * kSecond + now.tv_nsec;
}

timespec split(int64_t ns) {
  return {ns / kSecond, ns % kSecond};
}

struct Rate {
  const char* skewed = getenv("SKEWED_CLOCK_RATE");
  const char* slewed = getenv("SLEWED_CLOCK_RATE");
  double value = skewed != nullptr ? atof(skewed) : slewed != nullptr ? atof(slewed) : 1;
  int64_t begin = real(CLOCK_MONOTONIC_RAW);

  // By how much it is ahead by now.
  int64_t ahead() const {
    return static_cast<int64_t>(static_cast<double>(real(CLOCK_MONOTONIC_RAW) - begin) *
                                (value - 1));
  }
  bool concerns(clockid_t clock) const {
    if (clock == CLOCK_MONOTONIC_RAW) return skewed != nullptr;
    return clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE || clock == CLOCK_BOOTTIME;
  }
};

const Rate& rate() {
  static const Rate rate;
  return rate;
}

template <class Function>
Function* next(const char* name) {
  return reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name));
}

// Rounded up, or who waits for less than a millisecond would spin.
int stretched(int timeout_ms) {
  if (timeout_ms <= 0) return timeout_ms;
  return static_cast<int>(timeout_ms / rate().value + 0.999);
}

// The machine's time at which this process's clock will show that time.
timespec when_shown(clockid_t clock, const timespec& shown) {
  const int64_t now = real(clock);
  const int64_t left =
      std::max<int64_t>(shown.tv_sec * kSecond + shown.tv_nsec - (now + rate().ahead()), 0);
  return split(now + static_cast<int64_t>(static_cast<double>(left) / rate().value));
}

}  // namespace

extern "C" {

int clock_gettime(clockid_t clock, timespec* out) {
  if (clock == CLOCK_REALTIME) {
    static const char* const given = getenv("WALL_CLOCK_AHEAD");
    *out = split(real(clock) + (given != nullptr ? atoll(given) : 0) * kSecond);
    return 0;
  }
  if (!rate().concerns(clock)) return static_cast<int>(syscall(SYS_clock_gettime, clock, out));
  *out = split(real(clock) + rate().ahead());
  return 0;
}

int timerfd_settime(int fd, int flags, const itimerspec* when, itimerspec* old) {
  itimerspec at = *when;
  const int64_t shown = when->it_value.tv_sec * kSecond + when->it_value.tv_nsec;
  if (shown != 0 && (flags & TFD_TIMER_ABSTIME) != 0) {  // all of them here are on CLOCK_BOOTTIME
    at.it_value = when_shown(CLOCK_BOOTTIME, when->it_value);
  }
  return static_cast<int>(syscall(SYS_timerfd_settime, fd, flags, &at, old));
}

int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
                           const timespec* until) {
  static auto* const original =
      next<int(pthread_cond_t*, pthread_mutex_t*, clockid_t, const timespec*)>(
          "pthread_cond_clockwait");
  // A wait without end would overflow.
  const bool is_skewed = rate().concerns(clock) && until->tv_sec < INT32_MAX;
  const timespec at = is_skewed ? when_shown(clock, *until) : *until;
  return original(condition, mutex, clock, &at);
}

int poll(pollfd* events, nfds_t count, int timeout_ms) {
  static auto* const original = next<int(pollfd*, nfds_t, int)>("poll");
  return original(events, count, stretched(timeout_ms));
}

int epoll_pwait(int fd, epoll_event* events, int count, int timeout_ms, const sigset_t* mask) {
  static auto* const original =
      next<int(int, epoll_event*, int, int, const sigset_t*)>("epoll_pwait");
  return original(fd, events, count, stretched(timeout_ms), mask);
}

int epoll_wait(int fd, epoll_event* events, int count, int timeout_ms) {
  static auto* const original = next<int(int, epoll_event*, int, int)>("epoll_wait");
  return original(fd, events, count, stretched(timeout_ms));
}

}  // extern "C"
