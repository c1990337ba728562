#include "bindings/cli/wait/stand_in.h"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bindings/cli/guard/helper_process.h"
#include "bindings/cli/process/signals.h"

namespace holdfast::cli {
namespace {

[[noreturn]] void follow(Signals& signals, pid_t child) {
  int status = 0;
  while (waitpid(child, &status, WNOHANG) == 0) {
    pollfd event{signals.fd(), POLLIN, 0};
    poll(&event, 1, -1);
    while (const auto number = signals.next()) {
      if (Signals::ends(*number)) kill(child, *number);
      if (*number == SIGTSTP) signals.stop_self(false);
    }
  }
  if (WIFSIGNALED(status)) die_by(WTERMSIG(status));
  _exit(WEXITSTATUS(status));
}

}  // namespace

StandIn::StandIn(const Inherited& inherited) {
  Signals signals(inherited);
  const pid_t parent = getpid();
  const pid_t child = fork();
  if (child < 0) return;
  if (child > 0) follow(signals, child);
  parent_ = parent;
  setsid();  // out of the reach of a `kill -9 -GROUP`
  rename_process(inherited, "holdfast-wait");
  signal(SIGTERM, SIG_DFL);
  prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (is_orphan()) die_by(SIGTERM);
}

bool StandIn::is_orphan() const {
  return parent_ != 0 && getppid() != parent_;
}

}  // namespace holdfast::cli
