#include "bindings/cli/guard/anchors.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <span>

namespace holdfast::cli {

void Anchors::add(pid_t group) {
  const auto known = std::span(anchors_).first(count_);
  if (count_ == kMaxGroups || std::ranges::find(known, group, &Anchor::group) != known.end())
    return;
  const pid_t guard = getpid();
  const pid_t pid = _Fork();
  if (pid < 0) return;
  if (pid == 0) {
    // The anchor inherits the guard's name and signal mask. It must close the guard's socket, or
    // lockctl wouldn't notice the guard's death.
    close_range(0, UINT_MAX, 0);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    // Join the group only after the setup above, because a SIGSTOP to the group stops the anchor
    // too.
    const bool has_joined = setpgid(0, group) == 0;
    while (has_joined && getppid() == guard) pause();
    _exit(0);
  }
  anchors_[count_++] = {group, pid};
}

void Anchors::reap() {
  for (Anchor& anchor : std::span(anchors_).first(count_)) {
    if (anchor.pid != 0 && waitpid(anchor.pid, nullptr, WNOHANG) != 0) anchor.pid = 0;
  }
}

void Anchors::remove_all() {
  for (const Anchor& anchor : std::span(anchors_).first(count_)) {
    if (anchor.pid == 0) continue;
    kill(anchor.pid, SIGKILL);
    waitpid(anchor.pid, nullptr, 0);
  }
  count_ = 0;
}

}  // namespace holdfast::cli
