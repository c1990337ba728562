// The command of `run --on-jeopardy`: told when the lease is in danger, when CMD is paused, and
// when it is safe again or lost.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "bindings/cli/verb.h"

namespace holdfast::cli {

class JeopardyHook {
 public:
  // `command`: for /bin/sh; empty: nobody is told. `environment`: what CMD has, too.
  JeopardyHook(Context& context, std::string command,
               std::vector<std::pair<std::string, std::string>> environment)
      : context_(context), command_(std::move(command)), environment_(std::move(environment)) {}

  // `callback` is called before each start of the command.
  void before_run(std::function<void()> callback) { before_run_ = std::move(callback); }
  // What is known of the lease now; the command runs at each change, and isn't waited for.
  enum class State { safe, jeopardy, suspended, lost };
  void tell(State state, Deadline deadline);

 private:
  void run(const char* event, Deadline deadline);

  Context& context_;
  const std::string command_;
  const std::vector<std::pair<std::string, std::string>> environment_;
  std::function<void()> before_run_;
  State told_ = State::safe;
};

}  // namespace holdfast::cli
