// The error that lockctl reports when it can't start a process or a thread.
#pragma once

#include <cerrno>
#include <cstring>
#include <string>

#include "bindings/cli/exit_codes.h"

namespace holdfast::cli {

// `what` is "a process" or "a thread", and `error` is the errno. EAGAIN gets its own text, because
// strerror() doesn't mention the process limit. Don't reword the message: `run` stores it in the
// history if it can't restart its guard.
inline Failure cannot_start(const std::string& what, int error) {
  const std::string why =
      error == EAGAIN
          ? "no more processes and threads are allowed (ulimit -u, or a container's pids limit)"
          : strerror(error);
  return {kExitLimit, "resourceExhausted", "cannot start " + what + ": " + why};
}

}  // namespace holdfast::cli
