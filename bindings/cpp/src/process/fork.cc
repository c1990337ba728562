#include "bindings/cpp/src/process/fork.h"

#include <fcntl.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <map>
#include <mutex>
#include <set>

namespace holdfast::client {
namespace {

// The descriptors that a child closes. A fork holds `mutex`, so the child sees a consistent state.
struct Descriptors {
  std::mutex mutex;
  std::mutex of_openssl;  // see without_fork(); taken first
  std::set<int> of_loops;
  // KJ closes sockets without telling us, and the program may have reused the descriptor since. The
  // inode shows whether it is still our socket.
  std::map<int, ino_t> sockets;
};

// Never destroyed: threads may outlive all static objects.
Descriptors& descriptors = *new Descriptors;

std::atomic<uint64_t> forks{0};

// Returns 0 if `fd` is not a socket.
ino_t socket_inode(int fd) {
  struct stat status {};
  return fstat(fd, &status) == 0 && S_ISSOCK(status.st_mode) ? status.st_ino : 0;
}

void hold_for_fork() {
  descriptors.of_openssl.lock();
  descriptors.mutex.lock();
}

void let_go_after_fork() {
  descriptors.mutex.unlock();
  descriptors.of_openssl.unlock();
}

void drop_inherited() {
  ++forks;
  for (const int fd : descriptors.of_loops) close(fd);
  for (const auto& [fd, inode] : descriptors.sockets) {
    if (socket_inode(fd) == inode) close(fd);
  }
  descriptors.of_loops.clear();
  descriptors.sockets.clear();
  let_go_after_fork();
}

const int fork_watch = pthread_atfork(hold_for_fork, let_go_after_fork, drop_inherited);

// Moves `fd` above 2, so that a program that has closed stdout doesn't print into our connection.
int above_standard_streams(int fd) {
  if (fd < 0 || fd > STDERR_FILENO) return fd;
  const int moved = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  const int error = errno;
  close(fd);
  errno = error;
  return moved;
}

}  // namespace

uint64_t fork_count() {
  return forks;
}

std::unique_lock<std::mutex> without_fork() {
  return std::unique_lock(descriptors.of_openssl);
}

ClosedInChild::ClosedInChild(std::vector<int> own) : descriptors_(std::move(own)) {
  const std::lock_guard lock(descriptors.mutex);
  descriptors.of_loops.insert(descriptors_.begin(), descriptors_.end());
}

ClosedInChild::~ClosedInChild() {
  const std::lock_guard lock(descriptors.mutex);
  for (const int fd : descriptors_) descriptors.of_loops.erase(fd);
}

// The linker redirects all socket() calls of this library here (--wrap=socket), including the RPC
// layer's. The mutex prevents a fork between creating a socket and recording it.
int system_socket(int family, int type, int protocol) asm("__real_socket");
int noted_socket(int family, int type, int protocol) asm("__wrap_socket");

int noted_socket(int family, int type, int protocol) {
  const std::lock_guard lock(descriptors.mutex);
  const int fd = above_standard_streams(system_socket(family, type, protocol));
  if (fd >= 0) descriptors.sockets[fd] = socket_inode(fd);
  return fd;
}

// Replaces glibc's pthread_atfork(), which unregisters a library's handlers during exit(). The
// program may still hold locks and fork at that point, so our handlers must stay registered.
int add_handlers(void (*)(), void (*)(), void (*)(), void* library) asm("__register_atfork");
extern "C" int pthread_atfork(void (*before)(), void (*parent)(), void (*child)()) noexcept {
  return add_handlers(before, parent, child, nullptr);
}

}  // namespace holdfast::client
