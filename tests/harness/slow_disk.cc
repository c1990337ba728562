// For LD_PRELOAD: each sync takes as many milliseconds as the file named by SLOW_DISK says. The
// number may change during a sync, and without the file the disk is as fast as ever.
#include <sys/syscall.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <fstream>
#include <thread>

namespace {

std::chrono::milliseconds delay() {
  int ms = 0;
  if (const char* path = std::getenv("SLOW_DISK")) std::ifstream(path) >> ms;
  return std::chrono::milliseconds(ms);
}

int slowly(int call, int file) {
  const auto began = std::chrono::steady_clock::now();
  while (std::chrono::steady_clock::now() - began < delay()) {
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  return static_cast<int>(syscall(call, file));
}

}  // namespace

extern "C" int fsync(int file) {
  return slowly(SYS_fsync, file);
}

extern "C" int fdatasync(int file) {
  return slowly(SYS_fdatasync, file);
}
