// The processes that are still there when CMD has ended: which of them are awaited, which are
// ended, and the words for that.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cli/guard/process_tree.h"
#include "bindings/cli/run/pipe_readers.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

class Leftovers {
 public:
  // `wish` is the value of --end-leftovers, or empty.
  Leftovers(const Context& context, ProcessTree& tree, std::string wish)
      : context_(context), tree_(tree), wish_(std::move(wish)) {}

  // A signal ended CMD, or the wait for its leftovers. Then all of them are ended.
  void cut_short() { is_cut_short_ = true; }
  bool is_cut_short() const { return is_cut_short_; }
  // Call it when CMD has just ended: a reader may close its input soon.
  void find_readers();
  // True while processes finish under the lock. It names them once. The rest of CMD's group may
  // keep their pipes open, so it gets TERM at the first such call, and KILL after the grace.
  bool are_awaited(int64_t now, int64_t grace_ns);
  // Afterwards: notes the processes that are left, and returns which of them are to be ended.
  Reach take_stock();

  std::string ended_text() const;  // names the processes that were ended; empty: none was
  // Names them on stderr, and those that go on without the lock.
  void report() const;

 private:
  Reach reach() const;

  const Context& context_;
  ProcessTree& tree_;
  const std::string wish_;
  PipeReaders readers_;
  bool is_cut_short_ = false;
  std::optional<int64_t> kill_at_;  // from the beginning of the wait
  std::vector<ProcessInfo> ended_;
  std::vector<ProcessInfo> kept_;
};

}  // namespace holdfast::cli
