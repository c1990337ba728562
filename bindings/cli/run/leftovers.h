// The processes that are still there when CMD has ended, in words.
#pragma once

#include <sys/types.h>

#include <optional>
#include <vector>

#include "bindings/cli/guard/process_tree.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

struct Leftovers {
  std::vector<ProcessInfo> processes;
  pid_t group = 0;            // CMD's
  bool cut_short = false;     // a signal ended CMD; then all of them are ended
  std::optional<Reach> wish;  // --end-leftovers

  Reach reach() const { return cut_short ? Reach::all : wish.value_or(Reach::group); }
  // Names on stderr the processes that were ended, and those that go on without the lock.
  void report(const Context& context) const;
};

}  // namespace holdfast::cli
