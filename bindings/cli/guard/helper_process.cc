#include "bindings/cli/guard/helper_process.h"

#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstring>

#include "bindings/cli/process/process_limit.h"

namespace holdfast::cli {
namespace {

// How long lockctl waits to reap a helper. One that is frozen or being debugged can't be reaped.
constexpr int kReapPatienceMs = 2000;

void close_all_but(int kept) {
  const auto number = static_cast<unsigned>(kept);
  if (close_range(0, number - 1, 0) == 0 && close_range(number + 1, UINT_MAX, 0) == 0) return;
  // close_range() is missing in old kernels, and forbidden in some containers. lockctl's own
  // descriptors all have low numbers, so closing the first 1024 is enough.
  for (int fd = 0; fd < 1024; ++fd) {
    if (fd != kept) close(fd);
  }
}

}  // namespace

void send_byte(int socket) {
  const char byte = 0;
  send(socket, &byte, 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

HelperProcess::HelperProcess(const Inherited& inherited, std::string_view name, pid_t group,
                             const std::function<void(int socket)>& duty) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
    throw_system_error("socketpair");
  }
  socket_ = UniqueFd(ends[0]);
  UniqueFd theirs(ends[1]);
  pid_ = fork();
  if (pid_ < 0) throw cannot_start("a process", errno);
  if (pid_ == 0) {
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, nullptr);
    if ((group == kOwnSession ? setsid() : setpgid(0, group)) < 0) _exit(1);
    // Close inherited descriptors, so that a reader of our stdout sees EOF when CMD exits.
    close_all_but(theirs.get());
    rename_process(inherited, name);
    send_byte(theirs.get());
    duty(theirs.get());
    _exit(0);
  }
  theirs.reset();  // otherwise the child's exit wouldn't close the socket
  // Wait until the child has left our process group, where a `kill -9` of the group would hit it.
  char byte = 0;
  ssize_t got = 0;
  do {
    got = recv(socket_.get(), &byte, 1, 0);
  } while (got < 0 && errno == EINTR);
  if (got == 1) return;
  end();
  throw Failure(kExitLimit, "resourceExhausted", std::string(name) + " did not start");
}

HelperProcess::~HelperProcess() {
  end();
}

void HelperProcess::end() const {
  // If the child was already reaped, its pid may have been reused.
  if (waitpid(pid_, nullptr, WNOHANG) != 0) return;
  kill(pid_, SIGKILL);
  // Wait for the child's socket to close, which happens just before the child can be reaped.
  pollfd closed{socket_.get(), 0, 0};
  poll(&closed, 1, kReapPatienceMs);
  for (int ms = 0; ms < kReapPatienceMs && waitpid(pid_, nullptr, WNOHANG) == 0; ++ms) {
    poll(nullptr, 0, 1);
  }
}

void HelperProcess::wake() const {
  // A failed send is harmless: if the socket's buffer is full, the child's end is already readable.
  send_byte(socket_.get());
}

bool other_end_is_gone(int socket) {
  for (;;) {
    char byte = 0;
    const ssize_t got = recv(socket, &byte, 1, MSG_DONTWAIT);
    if (got > 0 || (got < 0 && errno == EINTR)) continue;
    return got == 0 || errno != EAGAIN;
  }
}

void rename_process(const Inherited& inherited, std::string_view name) {
  prctl(PR_SET_NAME, name.data());
  if (inherited.arguments_size <= name.size()) return;
  memset(inherited.arguments, 0, inherited.arguments_size);
  name.copy(inherited.arguments, name.size());
}

}  // namespace holdfast::cli
