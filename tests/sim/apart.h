// Work in processes of their own, several at once: a broken invariant ends one of them, not all.
#pragma once

#include <cstddef>
#include <functional>
#include <string>

namespace holdfast::sim {

struct Ended {
  size_t task;
  bool well;         // it returned 0
  std::string said;  // all that it wrote to stdout and stderr
};

// How many processes may run at once. At first, as many as this one has CPUs in its affinity.
void set_jobs(size_t jobs);

// Calls `work` for the tasks 0, 1, ... below `tasks`, each in a process of its own, and `ended` in
// this one as they end. When that returns false, no more are begun.
void run_apart(size_t tasks, const std::function<int(size_t task)>& work,
               const std::function<bool(const Ended&)>& ended);

}  // namespace holdfast::sim
