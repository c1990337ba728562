// For LD_PRELOAD: each sync takes as many milliseconds as the file named by SLOW_DISK says. The
// number may change during a sync, and without the file the disk is as fast as ever.
// SLOW_STATVFS does the same for the question how much room the disk has, and SLOW_HANDSHAKE for
// each step of a TLS handshake. SLOW_YIELD delays sched_yield(), as the other processes of a busy
// host do.
#include <dlfcn.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <fstream>
#include <thread>

namespace {

std::chrono::milliseconds delay(const char* variable) {
  int ms = 0;
  if (const char* path = std::getenv(variable)) std::ifstream(path) >> ms;
  return std::chrono::milliseconds(ms);
}

void wait_as(const char* variable) {
  const auto began = std::chrono::steady_clock::now();
  while (std::chrono::steady_clock::now() - began < delay(variable)) {
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
}

int slowly(int call, int file) {
  wait_as("SLOW_DISK");
  return static_cast<int>(syscall(call, file));
}

}  // namespace

extern "C" int statvfs(const char* path, struct statvfs* room) noexcept {
  wait_as("SLOW_STATVFS");
  // With 64-bit offsets, that is this function's name too.
  return reinterpret_cast<decltype(&statvfs)>(dlsym(RTLD_NEXT, "statvfs64"))(path, room);
}

extern "C" int SSL_do_handshake(void* session) {  // NOLINT(readability-identifier-naming)
  wait_as("SLOW_HANDSHAKE");
  return reinterpret_cast<int (*)(void*)>(dlsym(RTLD_NEXT, "SSL_do_handshake"))(session);
}

extern "C" int sched_yield() noexcept {
  wait_as("SLOW_YIELD");
  return static_cast<int>(syscall(SYS_sched_yield));
}

extern "C" int fsync(int file) {
  return slowly(SYS_fsync, file);
}

extern "C" int fdatasync(int file) {
  return slowly(SYS_fdatasync, file);
}
