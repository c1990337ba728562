#include "bindings/cli/guard/process_group.h"

#include <errno.h>
#include <signal.h>

#include "bindings/cli/process/pidfd.h"

namespace holdfast::cli {

ProcessGroup ProcessGroup::of(pid_t leader) {
  ProcessGroup group;
  group.id_ = leader;
  group.leader_fd_ = open_pidfd(leader);
  return group;
}

bool ProcessGroup::alive() {
  if (id_ <= 0 || gone_) return false;
  gone_ = !exists();
  return !gone_;
}

bool ProcessGroup::exists() const {
  // EPERM: it is there, but somebody else's (CMD is sudo, say).
  if (leader_fd_ >= 0 && (signal_pidfd(leader_fd_, 0) == 0 || errno == EPERM)) {
    return true;
  }
  if (kill(-id_, 0) != 0 && errno == ESRCH) return false;
  const bool number_taken = kill(id_, 0) == 0 || errno == EPERM;
  return leader_fd_ < 0 || !number_taken;
}

void ProcessGroup::signal(int number) {
  if (alive()) kill(-id_, number);
}

void ProcessGroup::terminate() {
  signal(SIGTERM);
  signal(SIGCONT);
}

}  // namespace holdfast::cli
