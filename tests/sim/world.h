// World: virtual time and the one queue of everything that is going to happen.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "lockcore/base/ids.h"
#include "lockcore/base/random.h"
#include "tests/sim/task_queue.h"

namespace holdfast::sim {

constexpr int64_t kMs = 1'000'000;
constexpr int64_t kUs = 1'000;
constexpr int64_t kWallStartMs = 1'800'000'000'000;  // what a right wall clock shows at the start

// What failures call a node.
inline std::string name(base::NodeId node) {
  return "node " + std::to_string(node.value);
}

class World {
 public:
  World(uint64_t seed, bool trace) : seed_(seed), trace_(trace) {}

  // True time, in ns since the start.
  int64_t now() const { return now_; }
  int64_t wall_ms() const { return kWallStartMs + now_ / kMs; }
  template <class What>
  void after(int64_t delay_ns, What what) {
    queue_.add(now_ + (delay_ns < 0 ? 0 : delay_ns), std::move(what));
  }
  // Runs what is due until `end`, in order; ties in the order in which they were planned.
  void run_until(int64_t end);
  // Whatever was going to happen doesn't: those whom it concerns are gone. Time goes on, and what
  // is drawn from now on has nothing to do with what was drawn before.
  void begin_anew();

  // A broken promise: remembered, and the run ends. Cold: the compiler puts what leads to it,
  // mostly texts that are put together, out of the way of what runs.
  [[gnu::cold]] void fail(const std::string& what);
  bool failed() const { return !failure_.empty(); }
  const std::string& failure() const { return failure_; }

  [[gnu::cold]] void trace(const std::string& line);
  bool tracing() const { return trace_; }
  uint64_t events() const { return queue_.planned(); }

  // Every part draws from a stream of its own: a fault more or less, or a client, changes as little
  // as it can of what the others draw, and so a failure survives while its schedule is shrunk.
  base::Random stream(std::string_view part, uint64_t index = 0) const;

  // By the ID of a library's client: the most requests that it has had outstanding at once. The
  // clients report it for StateChecker, which can't see it in a node's state.
  std::unordered_map<uint64_t, size_t> most_outstanding;

 private:
  TaskQueue queue_;
  uint64_t seed_;
  int64_t now_ = 0;
  bool trace_;
  std::string failure_;
};

}  // namespace holdfast::sim
