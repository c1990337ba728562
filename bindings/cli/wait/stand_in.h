// A child process that does a verb's work in lockctl's place, and outlives a `kill -9` of lockctl
// for long enough to clean up.
//
// `acquire --lease` needs one. Its place in the queue belongs to a lease that others renew, and
// only the client that asked can take it out of the queue again.
#pragma once

#include <sys/types.h>

#include "bindings/cli/verb.h"

namespace holdfast::cli {

class StandIn {
 public:
  // Forks, and returns in the child. The parent passes signals on and ends as the child ends. When
  // the parent is killed, the child gets SIGTERM. If there is no process to be had, this returns in
  // lockctl itself. Call it before any thread exists.
  explicit StandIn(const Inherited& inherited);

  // lockctl was killed, and nobody waits for the result.
  bool is_orphan() const;

 private:
  pid_t parent_ = 0;  // 0: there was no fork
};

}  // namespace holdfast::cli
