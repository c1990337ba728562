// The leftovers that still work on the job's output, as in `dump | tee >(xz >f)` or behind
// `exec > >(mail ...)`. They end by themselves when they have read it all.
//
// A reader is in CMD's session, and has a pipe of the job's own as its standard input. What it has
// started counts too. But the pipe must come to an end. So its other writers may only be readers,
// or younger processes of CMD's group, which are ended: `tail -f log | grep x &` has no reader.
#pragma once

#include <sys/types.h>

#include <optional>
#include <vector>

#include "bindings/cli/process/proc_files.h"

namespace holdfast::cli {

class PipeReaders {
 public:
  // `members` are those of the tree that run, the oldest first. `group` is CMD's; nullopt:
  // the members outside of it are ended too.
  std::vector<ProcessInfo> find(const std::vector<ProcessInfo>& members,
                                std::optional<pid_t> group);

 private:
  std::vector<ProcessInfo> known_;  // a reader may close its input before it has finished
};

// The members whose descriptors this process may not read, and what they have started.
std::vector<ProcessInfo> find_opaque(const std::vector<ProcessInfo>& members);

// The readers whose pipe a member has open for writing, and what they have started. An opaque
// member may have any pipe.
std::vector<ProcessInfo> find_fed(const std::vector<ProcessInfo>& readers,
                                  const std::vector<ProcessInfo>& members,
                                  const std::vector<ProcessInfo>& opaque);

bool contains(const std::vector<ProcessInfo>& processes, const ProcessInfo& process);

}  // namespace holdfast::cli
