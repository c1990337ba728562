// Manages the processes that outlive CMD: inspects them, waits for or terminates them as
// leftover_fate.h decides, and reports the outcome.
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
      : context_(context), tree_(tree), policy_(policy), readers_(tree) {}

  // Call this as soon as CMD exits. It looks for leftovers that read CMD's output from a pipe
  // (pipe_readers.h), and can't recognize one that has already closed that pipe. Returns whether
  // there are leftovers to wait for.
  bool begin(JobEnd job);
  void cut_short() { job_ = JobEnd::cut_short; }
  bool is_cut_short() const { return job_ == JobEnd::cut_short; }
  // Call it if CMD died of a signal that wasn't meant for the whole job. The processes that were
  // reading CMD's output are then named in the report when they are terminated.
  void note_crash();
  // Returns true while the lock must be kept for leftovers. `waited` is as for fate_of().
  bool are_awaited(std::chrono::nanoseconds waited);
  // Call it after the wait. Records the remaining processes, and returns which ones to terminate.
  Reach take_stock();
  // Call it when the remaining processes get SIGKILL.
  void note_grace_over();
  // Call it for each child that died of the SIGKILL at the end of the kill grace.
  void note_killed(pid_t pid);
  // Reports the processes that survived SIGKILL: once while lockctl keeps the lock for them, and
  // again if it can no longer keep the lock. After CMD has exited, it also tells the user, once,
  // how to release the lock despite the daemons among them.
  void report_survivors(const std::vector<ProcessInfo>& survivors, bool keeps_lock,
                        bool has_command = false);
  // A SIGTERM after report_survivors() has suggested it makes lockctl stop waiting for daemons that
  // it can't kill. Ctrl-C doesn't, because people press it repeatedly without reading.
  void note_sigterm() { was_told_to_give_up_ = has_offered_to_give_up_; }
  // Whether lockctl may release the lock although this process, which belongs to another user,
  // still runs. The process must be outside CMD's session. In addition, either the user has sent
  // the SIGTERM of note_sigterm(), or --end-leftovers is none and the process isn't a step
  // (process_tree.h).
  bool abandons(const ProcessInfo& survivor) const;

  // Whether a process was terminated after CMD had succeeded, although the user chose no policy.
  // That process may have been a step of the job.
  bool has_cut_off_work() const { return has_cut_off_work_; }

  // Reports the processes that were terminated, and those that keep running without the lock.
  // `is_unfinished`: lockctl exits with kExitUnfinished.
  void report(bool is_unfinished) const;
  std::string history_text() const;  // empty, or clauses that each begin with "; "

 private:
  using Processes = std::vector<ProcessInfo>;
  struct Verdict {
    Processes awaited;
    Processes to_end;
    Processes overdue;  // those in to_end whose wait has just timed out
    bool has_overdue_opaque = false;
  };

  bool is_ended_by_signal() const { return is_cut_short() || job_ == JobEnd::hangup; }
  bool are_all_daemons(const Processes& processes) const;  // which are awaited without a limit
  Verdict judge();
  void report_wait(const Processes& awaited);
  void report_overdue(const Verdict& verdict);
  void terminate(const Processes& processes);
  void note_ended(const ProcessInfo& process);
  void note_cut_off();

  const Context& context_;
  ProcessTree& tree_;
  const LeftoverPolicy policy_;
  PipeReaders readers_;
  JobEnd job_ = JobEnd::success;
  std::chrono::nanoseconds waited_{0};
  std::optional<std::chrono::nanoseconds> kill_at_;  // when to SIGKILL the terminated processes
  bool has_waited_ = false;
  bool has_cut_off_work_ = false;
  bool has_ignored_sigterm_ = false;  // of a process that only SIGKILL can cut off
  bool has_offered_to_give_up_ = false;
  bool was_told_to_give_up_ = false;
  std::map<pid_t, std::chrono::nanoseconds> fed_at_;  // when each reader last had a writer
  Processes awaited_;                                 // as of the last scan
  Processes terminated_;                              // sent SIGTERM during the wait

  // The remaining fields are used only for reports.
  Processes crash_readers_;
  Processes long_awaited_;
  Processes overdue_;
  Processes ended_;  // without the overdue ones
  Processes kept_;
  Processes interrupted_;  // still running when a signal had stopped CMD, or the wait
  Processes killed_;       // those in interrupted_ that outlived the kill grace
  Processes survivors_;
};

}  // namespace holdfast::cli
