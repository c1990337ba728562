#include "bindings/cli/run/leftovers.h"

#include <signal.h>

#include <algorithm>
#include <string>

namespace holdfast::cli {
namespace {

constexpr size_t kMaxNamed = 5;

// "nginx (pid 12), sleep (pid 13) and 4 more"
std::string named(const std::vector<ProcessInfo>& processes) {
  std::string text;
  for (size_t i = 0; i < std::min(processes.size(), kMaxNamed); ++i) {
    text += (i == 0 ? "" : ", ") + std::string(processes[i].name()) + " (pid " +
            std::to_string(processes[i].pid) + ")";
  }
  if (processes.size() <= kMaxNamed) return text;
  return text + " and " + std::to_string(processes.size() - kMaxNamed) + " more";
}

}  // namespace

void Leftovers::find_readers() {
  if (wish_.empty()) readers_.find(tree_.running(), tree_.group().id());
}

bool Leftovers::are_awaited(int64_t now, int64_t grace_ns) {
  if (is_cut_short_ || (!wish_.empty() && wish_ != "wait")) return false;
  std::vector<ProcessInfo> members, awaited;
  // A look misses a process that forks and ends meanwhile, and its child too.
  for (int looks = 0; looks < 2 && awaited.empty(); ++looks) {
    members = tree_.running();
    awaited = wish_.empty() ? readers_.find(members, tree_.group().id()) : members;
  }
  // Without /proc, only the group is known.
  if (awaited.empty()) return !wish_.empty() && !proc_is_usable() && tree_.group().alive();
  if (!kill_at_) {
    note_unless_quiet(context_, "the command has ended; keeping the lock for " + named(awaited));
    kill_at_ = now + grace_ns;
    for (const ProcessInfo& process : members) {
      if (process.group != tree_.group().id() || contains(awaited, process)) continue;
      send_signal(process, SIGTERM);
      send_signal(process, SIGCONT);
      ended_.push_back(process);
    }
  }
  if (now < *kill_at_ || ended_.empty()) return true;
  for (const ProcessInfo& process : members) {
    if (process.group == tree_.group().id() && !contains(awaited, process)) {
      send_signal(process, SIGKILL);
    }
  }
  return true;
}

Reach Leftovers::reach() const {
  if (is_cut_short_ || wish_ == "all" || wish_ == "wait") return Reach::all;
  return wish_ == "none" ? Reach::none : Reach::group;
}

Reach Leftovers::take_stock() {
  for (const ProcessInfo& process : tree_.running()) {
    const bool in_group = process.group == tree_.group().id();
    // It is no news that a signal to a process group ends the group.
    if ((is_cut_short_ && in_group) || contains(ended_, process)) continue;
    const bool is_ended = reach() == Reach::all || (reach() == Reach::group && in_group);
    (is_ended ? ended_ : kept_).push_back(process);
  }
  return reach();
}

std::string Leftovers::ended_text() const {
  return named(ended_);
}

void Leftovers::report() const {
  if (!ended_.empty()) {
    const char* advice =
        "; start a service with systemctl or systemd-run, or keep such processes "
        "with --end-leftovers none, or wait for them with --end-leftovers wait";
    note(context_, "ended what the command left running: " + named(ended_) +
                       (is_cut_short_ || !wish_.empty() ? "" : advice));
  }
  if (kept_.empty()) return;
  if (!wish_.empty()) return context_.verbose("going on without the lock: " + named(kept_));
  note_unless_quiet(
      context_,
      "going on without the lock, outside of the command's process group: " + named(kept_) +
          "; start a service with systemctl or systemd-run, or choose with --end-leftovers");
}

}  // namespace holdfast::cli
