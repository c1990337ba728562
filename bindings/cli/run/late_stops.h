// Continues wrapper programs that stop themselves after a pause has ended.
//
// script(1), su(1) and runuser(1) stop themselves when they notice that their child has stopped,
// which may be only after the pause's SIGCONT. So for a while afterwards, a stopped parent gets
// another SIGCONT, unless one of its children is stopped too, as after Ctrl-Z.
#pragma once

#include <cstdint>
#include <vector>

#include "bindings/cli/process/proc_files.h"

namespace holdfast::cli {

class LateStops {
 public:
  // `resumed` must list children before their parents.
  void watch(const std::vector<ProcessInfo>& resumed, int64_t now);
  bool is_watching() const { return !wrappers_.empty(); }
  // Continues the wrappers that have stopped. Call it only while the lock is certainly held.
  void undo(int64_t now);

 private:
  struct Wrapper {
    ProcessInfo process;
    ProcessInfo child;
    // Whether the wrapper has consumed its pending SIGCHLD. script(1) does so late if it is blocked
    // on output. su(1) never does, because it uses waitpid() instead.
    bool has_read_sigchld = false;
  };

  std::vector<Wrapper> wrappers_;  // every resumed parent, since any may be a wrapper
  int64_t until_ = 0;
};

}  // namespace holdfast::cli
