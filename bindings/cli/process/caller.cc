#include "bindings/cli/process/caller.h"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <string>

namespace holdfast::cli {
namespace {

std::optional<ProcessInfo> look_up(pid_t pid) {
  return proc_is_usable() ? read_process(pid) : std::nullopt;
}

bool is_shell(pid_t pid) {
  std::error_code error;
  const std::string link = "/proc/" + std::to_string(pid) + "/exe";
  const std::string program = std::filesystem::read_symlink(link, error).filename();
  return program.ends_with("sh") || program == "busybox";
}

bool runs(const ProcessInfo& process) {
  const auto now = look_up(process.pid);
  if (now) return now->running && now->same_process(process);
  // /proc may be missing, or hide the processes of other users.
  return kill(process.pid, 0) == 0 || errno == EPERM;
}

}  // namespace

Caller Caller::of_this_process() {
  Caller caller;
  const pid_t parent = getppid();
  // A parent pid of 0 means that the parent is outside this container.
  if (parent == 0 || getsid(0) == getpid()) return caller;
  if (getsid(parent) != getsid(0)) {
    // The original parent has already exited, and init has adopted lockctl. That parent was either
    // the script, or the subshell of `(lockctl ... &)`, whose script may still be running. So if a
    // shell leads our process group (or our session, if we lead the group), treat it as the script.
    const pid_t leader = getpgrp() == getpid() ? getsid(0) : getpgrp();
    caller.ended_ = !is_shell(leader);
    caller.add(leader);
    return caller;
  }
  caller.add(parent);
  // If the parent is a subshell, track its ancestors too, because a subshell may exit long before
  // its script, as in `renewer=$(start_renewing)`.
  while (caller.processes_.back().forked) {
    const ProcessInfo subshell = caller.processes_.back();
    if (subshell.parent == 0 || getpgid(subshell.parent) != subshell.group) break;
    caller.add(subshell.parent);
  }
  return getppid() == parent ? caller : of_this_process();  // retry if the parent just exited
}

Caller Caller::with_pid(pid_t pid) {
  Caller caller;
  caller.add(pid);
  return caller;
}

void Caller::add(pid_t pid) {
  processes_.push_back(look_up(pid).value_or(ProcessInfo{.pid = pid}));
}

bool Caller::has_ended() const {
  return ended_ || (!processes_.empty() && std::ranges::none_of(processes_, runs));
}

}  // namespace holdfast::cli
