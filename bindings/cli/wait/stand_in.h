// A child process that does a subcommand's work in lockctl's place, and survives a `kill -9` of
// lockctl for long enough to clean up.
//
// `acquire --lease` needs this. Its queued request belongs to a lease that other processes renew,
// so the request would stay queued after lockctl's death. Only the client that made it can cancel
// it.
#pragma once

#include <sys/types.h>

#include "bindings/cli/verb.h"

namespace holdfast::cli {

class StandIn {
 public:
  // Forks, and returns in the child. The parent forwards signals, and exits with the child's
  // status. If the parent is killed, the child gets SIGTERM. If the fork fails, this returns in
  // lockctl itself. Call it before starting any thread.
  explicit StandIn(const Inherited& inherited);

  // Whether lockctl was killed, so that nobody is waiting for the result.
  bool is_orphan() const;

 private:
  pid_t parent_ = 0;  // 0: there was no fork
};

}  // namespace holdfast::cli
