// The script on whose behalf `lease renew --every` runs. Renewal must stop when that script exits,
// or a dead script's locks would be held forever.
#pragma once

#include <sys/types.h>

#include <vector>

#include "bindings/cli/process/proc_files.h"

namespace holdfast::cli {

class Caller {
 public:
  // The process that started lockctl. After `setsid lockctl ...`, has_ended() is never true.
  static Caller of_this_process();
  static Caller with_pid(pid_t pid);

  bool has_ended() const;

 private:
  void add(pid_t pid);

  bool ended_ = false;  // it exited before lockctl could inspect it
  // The caller has exited once all of these have. Empty: it never counts as exited.
  std::vector<ProcessInfo> processes_;
};

}  // namespace holdfast::cli
