// CMD and all that it has started: who they are, and signals to them.
//
// CMD's process group is not enough: `timeout`, `script`, `set -m` and daemons make groups of their
// own. So the tree is read from /proc. A process that is no older than CMD is a member if
//  - it is CMD, or in CMD's process group;
//  - lockctl has adopted it: lockctl is a subreaper, so CMD's orphans become its children;
//  - its environment has the mark of this run; that finds the orphans when lockctl is gone;
//  - its parent, or the leader of its group or session, is a member; or
//  - it was a member at an earlier look.
// A guard process is never a member: the guard of a nested run has its own lock to give back.
//
// A nested run, which is a member with a run's guard, decides by its own lease whether its command
// may run. So the processes below it are stopped and killed with the others, but never continued.
//
// A step is a member that was still a descendant of CMD, by its parent links, when lockctl began to
// stop the job. CMD may have been waiting for it. Afterwards a step under `sudo su app -c` looks
// like a daemon: both are orphans in a session of their own.
//
// Without a usable /proc the tree is CMD's process group. Only the constructor, running() and
// resume() allocate; the rest is async-signal-safe, since the guard process uses it too.
#pragma once

#include <sys/types.h>

#include <string>
#include <utility>
#include <vector>

#include "bindings/cli/guard/process_group.h"
#include "bindings/cli/guard/shared_process_set.h"
#include "bindings/cli/process/proc_files.h"

namespace holdfast::cli {

// The part of the tree that must be gone before the lock passes on: CMD's process group, CMD's
// session, or all of it.
enum class Reach { none, group, session, all };

class ProcessTree {
 public:
  // Make it before this process forks: it looks whether there are children already.
  ProcessTree();

  // The variable for CMD's environment. Each run has a name of its own, so nested runs add up.
  std::pair<std::string, std::string> mark() const;

  // `leader` is CMD, not yet reaped; `started` is its ProcessInfo::started, or 0 if unknown.
  void begin(pid_t leader, uint64_t started);
  ProcessGroup& group() { return group_; }
  bool is_within(Reach reach, const ProcessInfo& member) const;

  // lockctl is gone, or it has other children too, whose orphans it adopts as well.
  void forget_adopter() { adopter_ = 0; }
  // Remembers the adopted members, for the time when lockctl is gone. Cheap if none has come.
  void note_adopted();

  // Records the steps. Call it before passing on a signal that may kill their parents; terminate()
  // and kill_paused() record them by themselves. lockctl and the guard share the record.
  void record_steps();
  void forget_steps();
  bool is_step(const ProcessInfo& member) const { return steps_.may_contain(member); }

  struct Census {
    size_t running = 0;
    size_t untouchable = 0;  // running too, but another user's: signals don't help
    size_t zombies = 0;
    bool has_invisible = false;  // the group exists, but /proc shows none of it

    bool is_empty() const { return running + untouchable == 0 && !has_invisible; }
  };
  Census count(Reach reach);
  // The members that run now.
  std::vector<ProcessInfo> running(Reach reach = Reach::all);

  // TERM, and CONT for those that are stopped and would not notice.
  void terminate(Reach reach);
  // Call it until count() finds nobody: a member may fork before the signal arrives.
  void kill(Reach reach);

  // -- pausing (process_tree_pause.cc) ------------------------------------------------------------
  // Stops every member, well before `deadline`. False: one of them is another user's, and goes on.
  bool pause(int64_t deadline);
  // After pause(), and without a look at all processes: no member runs.
  bool stands_still() const;
  // Returns the members that it has continued, children first.
  std::vector<ProcessInfo> resume();
  // As kill(Reach::all), and no stopped member runs again before its end.
  void kill_paused();
  // After pause(): calls `visit` with the group of each member that is a child of `parent`.
  template <class Visit>
  void for_each_group_below(pid_t parent, Visit visit) const {
    visit(group_.id());
    for (const Process& process : processes_) {
      if (process.role == Role::member && process.info.parent == parent) visit(process.info.group);
    }
  }

 private:
  enum class Role { stranger, member, guard };
  struct Process {
    ProcessInfo info;
    Role role = Role::stranger;
    bool signalled = false;  // since the last look
    bool is_recorded_step = false;
    bool is_nested_run = false;
    bool is_nested_guard = false;
    bool is_below_run = false;  // a nested run has started it, or the run that it guards
  };

  static Process* find(std::vector<Process>& list, pid_t pid);
  void look();
  void look_for_marks();
  void add_relatives();
  bool is_command(const ProcessInfo& process) const;
  void record_steps_of_last_look();
  Census count_once(Reach reach);
  void signal_outside_group(int number, Reach reach);
  void find_nested_runs();
  void look_closely();
  void wake_nested_guards();

  std::string mark_;   // "NAME=value"
  pid_t adopter_ = 0;  // the process whose children are all members; 0: there is none
  ProcessGroup group_;
  pid_t session_ = 0;         // CMD's; the guard may have another one
  uint64_t started_ = 0;      // CMD's; 0: /proc is of no use
  size_t children_hash_ = 0;  // of the adopter's children at the last note_adopted()
  // The processes that are no older than CMD, by pid: at the last look, and at the one before.
  std::vector<Process> processes_;
  std::vector<Process> earlier_;
  std::vector<const Process*> by_age_;  // the oldest first, after look_closely()
  bool stood_still_ = false;            // at the last look of pause()
  SharedProcessSet steps_;
};

}  // namespace holdfast::cli
