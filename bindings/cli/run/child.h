// CMD or a hook, as a child process in a process group or session of its own.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "bindings/cli/guard/process_group.h"
#include "bindings/cli/process/unique_fd.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

class Child {
 public:
  enum class Own { group, session };

  // Forks. The child waits for start() and, if this process dies before, ends without having run
  // anything: at no time does CMD run without a guard that knows it. Signal mask and dispositions
  // become those that lockctl was started with. `environment` replaces the variables by which a
  // surrounding run tells of its locks. Failure: no process to be had.
  Child(const std::vector<std::string>& command,
        const std::vector<std::pair<std::string, std::string>>& environment,
        const Inherited& inherited, Own own);

  pid_t pid() const { return pid_; }
  // Lets CMD run.
  void start();
  // 0, or the errno of why CMD can't run. It blocks until the child has called exec or ended, and a
  // Ctrl-Z may stop the child just before that.
  int exec_error();

 private:
  pid_t pid_ = -1;
  UniqueFd go_;
  UniqueFd exec_error_;
};

}  // namespace holdfast::cli
