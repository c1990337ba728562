// ProcessTree: pausing the members, and continuing or killing them afterwards.
//
// The order of the signals matters. A parent must not see its child stop, or a shell with job
// control would go on to its next command. And a parent must not die before its child, because the
// kernel continues a stopped process group that becomes orphaned.
#include <poll.h>
#include <signal.h>

#include <algorithm>

#include "bindings/cli/guard/process_tree.h"
#include "rpc/loop/boottime.h"

namespace holdfast::cli {
namespace {

constexpr int kMaxPauseLooks = 8;
// Bounds on the total wait for parents to stop. On a busy machine, they may wait long for a CPU.
constexpr int64_t kLeastParentPatienceNs = 20'000'000;
constexpr int64_t kMostParentPatienceNs = 500'000'000;

int64_t end_of_patience(int64_t deadline) {
  const int64_t now = rpc::boottime_now().ns;
  return now + std::clamp((deadline - now) / 2, kLeastParentPatienceNs, kMostParentPatienceNs);
}

bool has_come_to_rest(const ProcessInfo& process) {
  const auto now = read_process(process.pid);
  return !now || !now->same_process(process) || now->stopped || !now->running;
}

}  // namespace

void ProcessTree::look_closely() {
  look();
  look_for_marks();
  find_nested_runs();
  by_age_.clear();
  for (const Process& process : processes_) {
    const bool is_ours = process.role == Role::member || process.is_nested_guard;
    if (is_ours && process.info.running) by_age_.push_back(&process);
  }
  std::ranges::sort(by_age_, [](const Process* one, const Process* other) {
    return one->info.is_older_than(other->info);
  });
}

// The guards of nested runs are stopped too. Otherwise such a guard would send its command SIGTERM
// and SIGCONT, and the command would run during the pause.
bool ProcessTree::pause(int64_t deadline) {
  group_.signal(SIGSTOP);
  bool stops_all = true;
  std::optional<int64_t> patient_until;
  // A member may fork just before it is signalled, so scan again until no new process turns up.
  bool has_news = true;
  for (int looks = 0; has_news && looks < kMaxPauseLooks; ++looks) {
    look_closely();
    has_news = false;
    stood_still_ = started_ != 0;
    for (const Process* process : by_age_) {
      const ProcessInfo& info = process->info;
      if (info.stopped) continue;
      stood_still_ = false;
      has_news |= looks == 0 || find(earlier_, info.pid) == nullptr;
      const Process* parent = find(processes_, info.parent);
      if (parent != nullptr && parent->role == Role::member && parent->info.group != info.group) {
        if (!patient_until) patient_until = end_of_patience(deadline);
        while (!has_come_to_rest(parent->info) && rpc::boottime_now().ns < *patient_until) {
          poll(nullptr, 0, 1);
        }
      }
      stops_all &= send_signal(info, SIGSTOP);
    }
  }
  return stops_all;
}

bool ProcessTree::stands_still() const {
  return stood_still_ && std::ranges::all_of(processes_, [](const Process& process) {
           return process.role != Role::member || has_come_to_rest(process.info);
         });
}

std::vector<ProcessInfo> ProcessTree::resume() {
  std::vector<ProcessInfo> resumed;
  look_closely();
  std::ranges::reverse(by_age_);  // children first
  for (const Process* process : by_age_) {
    if (process->is_below_run) continue;
    if (!process->is_nested_guard) resumed.push_back(process->info);
    if (process->is_nested_run) {
      sigqueue(process->info.pid, SIGCONT, {});  // tells the nested run to resume its own tree
    } else {
      send_signal(process->info, SIGCONT);
    }
  }
  group_.signal(SIGCONT);
  // Clear the marks, so that the next scan recomputes them. A daemon may outlive the nested run
  // that started it, and must then be continued like any other member.
  for (Process& process : processes_) process.is_below_run = false;
  return resumed;
}

void ProcessTree::kill_paused() {
  pause(0);
  record_steps_of_last_look();
  std::ranges::reverse(by_age_);  // children first
  for (const Process* process : by_age_) {
    const bool is_outside = process->role == Role::member && process->info.group != group_.id();
    if (is_outside) send_signal(process->info, SIGKILL);
  }
  group_.signal(SIGKILL);
  wake_nested_guards();
}

// Continues the guards of nested runs, each of which has a lease to close.
void ProcessTree::wake_nested_guards() {
  for (const Process& process : processes_) {
    if (process.is_nested_guard) send_signal(process.info, SIGCONT);
  }
}

}  // namespace holdfast::cli
