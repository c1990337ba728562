// Tells whether Ctrl-C was pressed while CMD had the terminal.
//
// The terminal then sends SIGINT to CMD's process group alone. Neither lockctl nor the script that
// called it gets the signal, and CMD's exit status looks the same as after `kill -INT PID`. So a
// helper process stands in CMD's group and notes the signal.
#pragma once

#include <sys/types.h>

#include "bindings/cli/guard/helper_process.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

class InterruptWitness {
 public:
  // Failure: no process to be had.
  InterruptWitness(const Inherited& inherited, pid_t group);

  // Whether the whole group got a SIGINT that lockctl did not send. Ask once.
  bool saw_interrupt() const;

 private:
  HelperProcess process_;
};

}  // namespace holdfast::cli
