// Finds the leftovers that are still processing the job's output, as in `dump | tee >(xz >f)` or
// `exec > >(mail ...)`. They exit by themselves at the end of their input.
//
// A *reader* is in CMD's session, and its standard input is a pipe that the job created. Its
// descendants count too. But the pipe must eventually reach EOF, so its writers must themselves be
// readers, or younger attached processes, which get terminated. For example, `tail -f log |
// grep x &` has no reader.
#pragma once

#include <vector>

#include "bindings/cli/guard/process_tree.h"
#include "bindings/cli/process/proc_files.h"

namespace holdfast::cli {

class PipeReaders {
 public:
  explicit PipeReaders(const ProcessTree& tree) : tree_(tree) {}

  // Whether the members that aren't attached outlive the hold, or are awaited or terminated.
  enum class Daemons { left_running, covered };

  // `members` are the tree's running processes, oldest first.
  std::vector<ProcessInfo> find(const std::vector<ProcessInfo>& members, Daemons daemons);

 private:
  const ProcessTree& tree_;
  std::vector<ProcessInfo> known_;  // a reader may close its input before it has finished
};

// The members whose descriptors this process may not inspect, and their descendants.
std::vector<ProcessInfo> find_opaque(const std::vector<ProcessInfo>& members);

// The readers whose pipe a member has open for writing, and their descendants. If any member is
// opaque, returns all readers, because it may have any pipe open.
std::vector<ProcessInfo> find_fed(const std::vector<ProcessInfo>& readers,
                                  const std::vector<ProcessInfo>& members,
                                  const std::vector<ProcessInfo>& opaque);

bool contains(const std::vector<ProcessInfo>& processes, const ProcessInfo& process);

}  // namespace holdfast::cli
