// Finds CMD and all the processes that it has started (the tree's *members*), and signals them.
//
// CMD's process group is not enough: `timeout`, `script`, `set -m` and daemons create their own
// groups. So the tree is found by scanning /proc. A process no older than CMD is a member if
//  - it is CMD, or in CMD's process group;
//  - lockctl has adopted it (lockctl is a subreaper, so CMD's orphans become its children);
//  - its environment has this run's mark, which identifies orphans after lockctl has died;
//  - its parent, or the leader of its group or session, is a member; or
//  - it was a member in an earlier scan.
// A guard process is never a member, because the guard of a nested run must release its own lock.
//
// A *nested run* is a member that has its own guard. Its own lease decides whether its command may
// run, so its descendants are stopped and killed with the other members, but never continued.
//
// A *step* is a member that was still a descendant of CMD, by its parent links, when lockctl began
// to stop the job. CMD may have been waiting for it. Steps must be recorded at that time: once its
// parents have died, a step under `sudo su app -c` is an orphan in its own session, like a daemon.
//
// A member is *attached* if it is in CMD's session, or if its parent or session leader is attached.
// So the child of a waiting `su -c` is attached, and an orphaned daemon is not. Once an attached
// member is terminated, it, its descendants and their sessions stay attached, even as orphans.
//
// Without a usable /proc, the tree is CMD's process group. Only the constructor, mark(), running()
// and resume() allocate. The rest is async-signal-safe, because the guard process uses it too.
#pragma once

#include <sys/types.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "bindings/cli/guard/process_group.h"
#include "bindings/cli/guard/shared_process_set.h"
#include "bindings/cli/process/proc_files.h"

namespace holdfast::cli {

// The part of the tree that must have exited before the lock is released: CMD's process group,
// CMD's session, the attached members, or the whole tree.
enum class Reach { none, group, session, attached, all };

class ProcessTree {
 public:
  // Construct it before forking, because it checks whether this process already has children.
  ProcessTree();

  // The variable to add to CMD's environment. Its name is unique to this run, so that a nested run
  // doesn't overwrite it.
  std::pair<std::string, std::string> mark() const;

  // `leader` is CMD, not yet reaped; `started` is its ProcessInfo::started, or 0 if unknown.
  void begin(pid_t leader, uint64_t started);
  ProcessGroup& group() { return group_; }
  bool is_within(Reach reach, const ProcessInfo& member) const;

  // Stops counting lockctl's children as members, because it has died or also has other children.
  void forget_adopter() { adopter_ = 0; }
  // Records the adopted members, so they stay known if lockctl dies. Cheap if none is new.
  void note_adopted();

  // Records the steps. Call it before passing on a signal that may kill their parents; terminate()
  // and kill_paused() record them by themselves. lockctl and the guard share the record.
  void record_steps();
  void forget_steps();
  bool is_step(const ProcessInfo& member) const { return steps_.may_contain(member); }

  struct Census {
    size_t running = 0;
    size_t untouchable = 0;  // running, but owned by another user, so they can't be signalled
    size_t zombies = 0;
    bool has_invisible = false;  // the group exists, but /proc shows none of it

    bool is_empty() const { return running + untouchable == 0 && !has_invisible; }
  };
  Census count(Reach reach);
  std::vector<ProcessInfo> running(Reach reach = Reach::all);

  // Sends SIGTERM, followed by SIGCONT so that stopped members can handle it.
  void terminate(Reach reach);
  void terminate(const ProcessInfo& member);
  // Sends SIGKILL. Repeat it until count() is empty: a member may fork before the signal arrives.
  void kill(Reach reach);

  // -- pausing (process_tree_pause.cc) ------------------------------------------------------------
  // Stops every member, well before `deadline`. Returns false if one belongs to another user.
  bool pause(int64_t deadline);
  // After pause(): whether every member is still stopped. It doesn't scan all of /proc.
  bool stands_still() const;
  // Continues the paused members, except those below a nested run, which continues its own.
  // Returns the members that it has continued, children first.
  std::vector<ProcessInfo> resume();
  // Like kill(Reach::all), but ensures that no stopped member runs again before it dies.
  void kill_paused();
  // After pause(): calls `visit` with CMD's process group, and with the group of each member that
  // is a child of `parent`.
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
    bool signalled = false;  // since the last scan
    bool is_attached = false;
    std::optional<pid_t> kept_in{};  // if it stays attached: its session when that was recorded
    bool is_recorded_step = false;
    bool is_nested_run = false;
    bool is_nested_guard = false;
    bool is_below_run = false;  // it descends from a nested run, and isn't that run's own guard
  };

  template <class List>
  static auto* find(List& list, pid_t pid) {
    const auto found =
        std::ranges::lower_bound(list, pid, {}, [](const Process& each) { return each.info.pid; });
    return found != list.end() && found->info.pid == pid ? &*found : nullptr;
  }
  void look();
  void look_for_marks();
  void add_relatives();
  void find_attached();
  bool keep_attached(Process& process);  // returns whether that is new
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
  pid_t session_ = 0;         // CMD's session; the guard may be in another one
  uint64_t started_ = 0;      // CMD's start time; 0: /proc is unusable
  size_t children_hash_ = 0;  // of the adopter's children at the last note_adopted()
  // The processes that are no older than CMD, sorted by pid, from the last scan and the one before.
  std::vector<Process> processes_;
  std::vector<Process> earlier_;
  std::vector<const Process*> by_age_;  // the oldest first, after look_closely()
  bool stood_still_ = false;            // the last scan of pause() found all stopped
  SharedProcessSet steps_;
  SharedProcessSet kept_attached_;  // for the guard, which may only see them as orphans
};

}  // namespace holdfast::cli
