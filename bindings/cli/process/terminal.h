// The controlling terminal, and which process group has it.
#pragma once

#include <sys/types.h>

#include "bindings/cli/process/unique_fd.h"

namespace holdfast::cli {

class Terminal {
 public:
  Terminal();

  // Whether there is one at all.
  explicit operator bool() const { return fd_.get() >= 0; }
  bool ours() const;  // our process group is the one in the foreground
  // Whether a SIGHUP from this process is the shell's word that the terminal is gone. From any
  // other process it asks for a reload, also of a job that has outlived its terminal.
  bool is_hangup(pid_t sender) const;
  // CMD would use it as we would: it is our input and our output. Otherwise we may be part of a
  // pipeline, whose other parts need the terminal in our group (`lockctl run … | less`).
  bool interactive() const;

  // Puts that group in the foreground. SIGTTOU must be blocked.
  void give(pid_t group);
  // Back to our group, unless somebody else has it by now.
  void take_back(pid_t from);
  // Back to our group, if the group that we gave it to has passed it on to one that is gone now. A
  // shell with job control leaves it so when it is killed.
  void take_back_from_the_dead();

 private:
  UniqueFd fd_;
  const pid_t parent_ = getppid();  // now: at a hangup it may end before we look
  bool given_ = false;              // and not taken back
};

}  // namespace holdfast::cli
