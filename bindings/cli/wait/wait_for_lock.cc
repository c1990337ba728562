#include "bindings/cli/wait/wait_for_lock.h"

#include <poll.h>

#include "bindings/cli/process/terminal.h"
#include "bindings/cli/wait/wait_notice.h"

namespace holdfast::cli {

std::optional<int> wait_or_signal(Signals& signals, int fd) {
  for (;;) {
    pollfd events[] = {{fd, POLLIN, 0}, {signals.fd(), POLLIN, 0}};
    poll(events, 2, -1);
    while (const auto signal_number = signals.next()) {
      if (Signals::ends(*signal_number)) return signal_number;
      if (*signal_number == SIGTSTP) signals.stop_self(false);
    }
    if ((events[0].revents & POLLIN) != 0) return std::nullopt;
  }
}

void wait_for_lock(Context& context, Signals& signals, Cell& cell, const AcquireOptions& options,
                   Acquisition& acquisition) {
  const Terminal terminal;
  // A service is reloaded on all its machines, also where it stands by. Its command will read the
  // new settings when it starts.
  const auto is_reload = [&](int number) {
    const bool is_hangup = signals.came_from_kernel() || terminal.is_hangup(signals.sender());
    return number == SIGUSR1 || number == SIGUSR2 || (number == SIGHUP && !is_hangup);
  };
  std::optional<WaitNotice> notice;
  for (;;) {
    if (!notice) notice.emplace(context, cell, options, [&] { return acquisition.lease(); });
    if (const auto interrupted = wait_or_signal(signals, acquisition.fd())) {
      if (options.election && is_reload(*interrupted)) continue;
      context.verbose("interrupted: leaving the queue");
      // The cell may be out of reach and closing take its time; a second signal doesn't wait for
      // it.
      pthread_sigmask(SIG_SETMASK, &context.inherited.mask, nullptr);
      cell.close();
      throw Interrupted{*interrupted};
    }
    acquisition.clear_fd();
    if (!acquisition.answered() && !acquisition.lost()) continue;
    if (!acquisition.can_begin_again()) return acquisition.rethrow();
    if (!acquisition.lease().empty()) {
      note_unless_quiet(context, "the lease ran out during the wait; queueing again at the end");
    }
    notice.reset();  // its thread reads the lease
    acquisition.begin_again();
  }
}

}  // namespace holdfast::cli
