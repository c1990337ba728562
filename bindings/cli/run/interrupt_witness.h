// Detects whether Ctrl-C was pressed while CMD was the terminal's foreground job.
//
// The terminal then sends SIGINT only to CMD's process group. Neither lockctl nor the script that
// called it gets the signal, and CMD's exit status looks the same as after `kill -INT PID`. So a
// helper process joins CMD's group and records the signal.
#pragma once

#include <sys/types.h>

#include "bindings/cli/guard/helper_process.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

class InterruptWitness {
 public:
  // Throws Failure if the helper process can't be started.
  InterruptWitness(const Inherited& inherited, pid_t group);

  // Whether the whole group got a SIGINT that lockctl did not send. Call it only once.
  bool saw_interrupt() const;

 private:
  HelperProcess process_;
};

}  // namespace holdfast::cli
