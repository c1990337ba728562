#include "bindings/cli/wait/wait_for_lock.h"

#include <poll.h>

#include <algorithm>
#include <climits>

#include "bindings/cli/process/terminal.h"
#include "bindings/cli/wait/wait_notice.h"
#include "rpc/loop/boottime.h"

namespace holdfast::cli {

namespace {

// Between two attempts to reach a cell. An attempt may fail at once, as when two cells answer.
constexpr base::Duration kPauseBeforeRetry = base::Duration::from_ms(100);

// A lockctl that was stopped finds a grant with little time left. It renews before it acts on it.
bool is_decided(Acquisition& acquisition) {
  if (acquisition.lost()) return true;
  if (!acquisition.acquired()) return acquisition.answered();
  if (!acquisition.is_stale() || acquisition.confirmed_until() > rpc::boottime_now()) return true;
  acquisition.confirm();
  return false;
}

}  // namespace

std::optional<int> wait_or_signal(Signals& signals, int fd, base::Instant until) {
  for (;;) {
    pollfd events[] = {{fd, POLLIN, 0}, {signals.fd(), POLLIN, 0}};
    const int64_t left_ms =
        until == base::kNever
            ? -1
            : std::clamp<int64_t>((until - rpc::boottime_now()).ms_ceil(), 0, INT_MAX);
    poll(events, 2, static_cast<int>(left_ms));
    while (const auto signal_number = signals.next()) {
      if (Signals::ends(*signal_number)) return signal_number;
      if (*signal_number == SIGTSTP) signals.stop_self(false);
    }
    if ((events[0].revents & POLLIN) != 0 || left_ms == 0) return std::nullopt;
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
  const auto wait = [&](int fd, base::Instant until) {
    const auto interrupted = wait_or_signal(signals, fd, until);
    if (!interrupted || (options.election && is_reload(*interrupted))) return;
    context.verbose("interrupted: leaving the queue");
    // The cell may be out of reach and closing take its time; a second signal doesn't wait for it.
    pthread_sigmask(SIG_SETMASK, &context.inherited.mask, nullptr);
    cell.close();
    throw Interrupted{*interrupted};
  };
  std::optional<Error> outage;  // why the last attempt got no lease
  for (bool is_first = true;; is_first = false, acquisition.begin_again()) {
    // Its thread reads the lease, so it must end before begin_again().
    const WaitNotice notice(context, cell, options, [&] { return acquisition.lease(); });
    do {
      const auto until =
          outage && acquisition.lease().empty() ? acquisition.wait_ends() : base::kNever;
      if (rpc::boottime_now() >= until) throw Error(*outage);
      wait(acquisition.fd(), until);
      acquisition.clear_fd();
    } while (!is_decided(acquisition));
    const std::optional<Error> why = acquisition.failure();
    if (!why || rpc::boottime_now() >= acquisition.wait_ends()) return acquisition.rethrow();
    // A lease that is lost before its deadline was closed by somebody, to end this wait.
    if (exit_code_of(*why) == kExitLost && acquisition.has_run_out()) {
      note_unless_quiet(
          context, "the lease expired during the wait; queueing again at the back of the queue (" +
                       std::string(why->what()) + ")");
      continue;
    }
    // Without -w the first attempt decides: the endpoints may be wrong.
    if (!is_outage(*why) || !acquisition.lease().empty() || (is_first && !options.wait))
      throw Error(*why);
    if (!outage && (context.globals.verbose || isatty(STDERR_FILENO) != 0)) {
      note_unless_quiet(context,
                        "the cell can't be reached; waiting for it: " + std::string(why->what()));
    }
    outage = why;
    wait(-1, rpc::boottime_now() + kPauseBeforeRetry);
  }
}

}  // namespace holdfast::cli
