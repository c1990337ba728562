// The script on whose behalf `lease renew --every` runs. The renewal must end with that script, or
// the locks of a dead script stay held for ever.
#pragma once

#include <sys/types.h>

#include <vector>

#include "bindings/cli/process/proc_files.h"

namespace holdfast::cli {

class Caller {
 public:
  // The process that started lockctl. After `setsid lockctl ...` there is none, which never ends.
  static Caller of_this_process();
  static Caller with_pid(pid_t pid);

  bool has_ended() const;

 private:
  void add(pid_t pid);

  bool ended_ = false;  // before lockctl could look at it
  // It has ended when all of these have. Empty: it never ends.
  std::vector<ProcessInfo> processes_;
};

}  // namespace holdfast::cli
