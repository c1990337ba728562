// Preloaded into a process: its monotonic clock misses so many ns as the file SLEPT_FILE holds, as
// after a sleep of the machine. The wall clock and the uptime go on.
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <ctime>

extern "C" int clock_gettime(clockid_t clock_id, timespec* tp) noexcept {
  constexpr int64_t kSecond = 1'000'000'000;
  static const auto* const kSleptNs = static_cast<const volatile int64_t*>(
      mmap(nullptr, sizeof(int64_t), PROT_READ, MAP_SHARED,
           open(secure_getenv("SLEPT_FILE"), O_RDONLY | O_CLOEXEC), 0));
  const auto result = static_cast<int>(syscall(SYS_clock_gettime, clock_id, tp));
  if (clock_id == CLOCK_MONOTONIC || clock_id == CLOCK_MONOTONIC_COARSE) {
    const int64_t ns = tp->tv_sec * kSecond + tp->tv_nsec - *kSleptNs;
    *tp = {ns / kSecond, ns % kSecond};
  }
  return result;
}
