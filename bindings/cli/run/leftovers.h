// The processes that are still there when CMD has ended: gathers the facts about them, carries out
// their fates (leftover_fate.h) while some are awaited, and reports what became of them.
#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cli/guard/process_tree.h"
#include "bindings/cli/run/leftover_fate.h"
#include "bindings/cli/run/pipe_readers.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

class Leftovers {
 public:
  Leftovers(const Context& context, ProcessTree& tree, LeftoverPolicy policy)
      : context_(context), tree_(tree), policy_(policy) {}

  // Call it when CMD has just ended: a reader may close its input soon. True: some are awaited.
  bool begin(JobEnd job);
  void cut_short() { job_ = JobEnd::cut_short; }
  bool is_cut_short() const { return job_ == JobEnd::cut_short; }
  // A signal that was not meant for the job has ended CMD. Its readers are named when they are
  // ended.
  void note_crash();
  void note_hangup() { had_hangup_ = true; }
  // True while processes finish under the lock. `waited` is as for fate_of().
  bool are_awaited(std::chrono::nanoseconds waited);
  // Afterwards: notes the processes that are left, and returns which of them are to be ended.
  Reach take_stock();
  // Names the processes that have outlived their KILL: once while the lock is kept for them, and
  // once if it can't be. After CMD's end it also says, once, how to give up the daemons among them.
  void report_survivors(const std::vector<ProcessInfo>& survivors, bool keeps_lock,
                        bool has_command = false);
  // Only SIGTERM accepts that offer. Ctrl-C doesn't, because people press it repeatedly.
  void note_sigterm() { was_told_to_give_up_ = has_offered_to_give_up_; }
  // Whether the lock is no longer kept for this process, which belongs to another user. That needs
  // a process outside of CMD's session, and SIGTERM or, unless it is a step, --end-leftovers none.
  bool abandons(const ProcessInfo& survivor) const;

  // Names the processes that were ended, and those that go on without the lock.
  void report() const;
  std::string history_text() const;  // empty, or clauses that each begin with "; "

 private:
  using Processes = std::vector<ProcessInfo>;
  struct Verdict {
    Processes awaited;
    Processes to_end;
    Processes overdue;  // those of to_end whose wait has just reached its bound
    bool has_overdue_opaque = false;
  };

  Verdict judge();
  void report_wait(const Processes& awaited);
  void report_overdue(const Verdict& verdict);
  void terminate(const Processes& processes);
  void note_ended(const ProcessInfo& process);

  const Context& context_;
  ProcessTree& tree_;
  const LeftoverPolicy policy_;
  PipeReaders readers_;
  JobEnd job_ = JobEnd::success;
  std::chrono::nanoseconds waited_{0};
  std::optional<std::chrono::nanoseconds> kill_at_;  // while processes that had their TERM run
  bool has_waited_ = false;
  bool had_hangup_ = false;
  bool has_offered_to_give_up_ = false;
  bool was_told_to_give_up_ = false;
  std::map<pid_t, std::chrono::nanoseconds> fed_at_;  // when each reader last had a writer
  Processes awaited_;                                 // at the last look
  Processes terminated_;                              // during the wait

  // For the reports.
  Processes crash_readers_;
  Processes long_awaited_;
  Processes overdue_;
  Processes ended_;  // without the overdue ones
  Processes kept_;
  Processes survivors_;
};

}  // namespace holdfast::cli
