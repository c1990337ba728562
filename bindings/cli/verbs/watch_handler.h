// The command that `watch` runs for one event. It doesn't outlive the watch.
//
// It stays in lockctl's process group, so the terminal and its keys reach it as they reach any part
// of a pipeline. Processes that an earlier, finished handler has left behind go on.
#pragma once

#include <string>

#include "bindings/cli/verb.h"

namespace holdfast::cli {

// Runs `context.command` with this input, and returns its status as a shell has it. At a signal
// that ends programs, it ends the handler and all that it has started, and throws Interrupted.
// If lockctl is killed, a guard process ends them.
int run_handler(Context& context, const std::string& input);

}  // namespace holdfast::cli
