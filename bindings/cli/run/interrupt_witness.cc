#include "bindings/cli/run/interrupt_witness.h"

#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <unistd.h>

namespace holdfast::cli {
namespace {

constexpr int kAnswerPatienceMs = 5000;

// The helper process: records SIGINTs until lockctl asks for the result, or exits.
void witness(int socket) {
  sigset_t interrupt;
  sigemptyset(&interrupt);
  sigaddset(&interrupt, SIGINT);
  const int signals = signalfd(-1, &interrupt, SFD_NONBLOCK);
  bool seen = false;
  pollfd events[] = {{socket, POLLIN, 0}, {signals, POLLIN, 0}};
  while (events[0].revents == 0) {
    poll(events, 2, -1);
    // Count a SIGINT from any sender except our lockctl, and not only from the terminal, because a
    // nested `lockctl run` forwards Ctrl-C with kill().
    signalfd_siginfo info{};
    while (read(signals, &info, sizeof info) > 0) {
      seen = seen || static_cast<pid_t>(info.ssi_pid) != getppid();
    }
  }
  // Drain the socket. Exiting with unread bytes would make lockctl read a reset, not the result.
  other_end_is_gone(socket);
  send(socket, &seen, sizeof seen, MSG_NOSIGNAL);
}

}  // namespace

InterruptWitness::InterruptWitness(const Inherited& inherited, pid_t group)
    : process_(inherited, "holdfast-tty", group, witness) {}

bool InterruptWitness::saw_interrupt() const {
  process_.wake();
  pollfd answer{process_.fd(), POLLIN, 0};
  poll(&answer, 1, kAnswerPatienceMs);
  bool seen = false;
  return recv(process_.fd(), &seen, sizeof seen, MSG_DONTWAIT) > 0 && seen;
}

}  // namespace holdfast::cli
