// Continues the wrappers that stop themselves after a pause is over.
//
// script(1), su(1) and runuser(1) stop when they learn that their child has stopped. They may learn
// of the pause only after its SIGCONT. So for a while, a parent that is stopped gets another
// SIGCONT, unless one of its children is stopped too, as after Ctrl-Z.
#pragma once

#include <cstdint>
#include <vector>

#include "bindings/cli/process/proc_files.h"

namespace holdfast::cli {

class LateStops {
 public:
  // `resumed` has children before their parents.
  void watch(const std::vector<ProcessInfo>& resumed, int64_t now);
  bool is_watching() const { return !wrappers_.empty(); }
  // Call it only while the lock is certain.
  void undo(int64_t now);

 private:
  struct Wrapper {
    ProcessInfo process;
    ProcessInfo child;
    // script reads it late if it is blocked on its output. su never does: it calls waitpid().
    bool has_read_sigchld = false;
  };

  std::vector<Wrapper> wrappers_;  // each parent may be one
  int64_t until_ = 0;
};

}  // namespace holdfast::cli
