// The *handler* is the command that `watch` runs for one event. It doesn't outlive the watch.
//
// It stays in lockctl's process group, so it shares the terminal and its signals like any part of a
// pipeline. Processes that an earlier, finished handler has left behind keep running.
#pragma once

#include <string>

#include "bindings/cli/verb.h"

namespace holdfast::cli {

// Runs `context.command` with this input, and returns its exit status as a shell reports it. On a
// terminating signal, it terminates the handler and its descendants, and throws Interrupted. If
// lockctl is killed, a guard process terminates them.
int run_handler(Context& context, const std::string& input);

}  // namespace holdfast::cli
