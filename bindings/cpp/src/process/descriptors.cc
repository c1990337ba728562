#include "bindings/cpp/src/process/descriptors.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <mutex>
#include <system_error>

#include "bindings/cpp/src/process/fork.h"

namespace holdfast::client {
namespace {

// libuv needs two pipes, an epoll instance and an eventfd, and from version 1.45 an io_uring. We
// need an eventfd, a timer and one connection.
constexpr size_t kLoopDescriptors = UV_VERSION_HEX >= 0x012d00 ? 10 : 9;

// Serializes loop creation, or a thread could close its placeholders while another creates a loop.
std::mutex& room_mutex() {
  static PerProcess<std::mutex> mutex;
  return mutex.get([] { return std::mutex(); });
}

void close_all(const std::vector<int>& all) {
  for (const int fd : all) close(fd);
}

}  // namespace

RoomForLoop::RoomForLoop() {
  std::unique_lock lock(room_mutex());
  std::vector<int> free;
  while (free.size() < kLoopDescriptors) {
    // Reads and writes fail on an O_PATH descriptor, just as on a closed one.
    const int fd = open("/", O_PATH | O_CLOEXEC);
    if (fd < 0) {
      const int error = errno;
      close_all(free);
      close_all(placeholders_);
      throw std::system_error(error, std::generic_category(),
                              "this process has reached its limit of open files (ulimit -n)");
    }
    (fd <= STDERR_FILENO ? placeholders_ : free).push_back(fd);
  }
  close_all(free);
  lock.release();
}

RoomForLoop::~RoomForLoop() {
  close_all(placeholders_);
  room_mutex().unlock();
}

std::vector<int> descriptors_of(uv_loop_t& loop) {
  // libuv has no API for its signal pipe and its eventfd, so read the loop's fields.
  std::vector<int> all{uv_backend_fd(&loop), loop.signal_pipefd[0], loop.signal_pipefd[1],
                       loop.async_io_watcher.fd};
  uv_walk(
      &loop,
      [](uv_handle_t* handle, void* found) {
        int fd = -1;
        if (uv_fileno(handle, &fd) == 0) static_cast<std::vector<int>*>(found)->push_back(fd);
      },
      &all);
  return all;
}

}  // namespace holdfast::client
