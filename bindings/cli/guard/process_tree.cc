#include "bindings/cli/guard/process_tree.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <functional>
#include <random>

#include "bindings/cli/guard/helper_process.h"

namespace holdfast::cli {
namespace {

// Capacity is reserved before the guard is forked, as it can't allocate. Unused pages cost nothing.
constexpr size_t kMaxProcesses = 65'536;

// `helper & exec lockctl run ...` leaves lockctl with children that are not CMD's.
bool has_children() {
  siginfo_t info{};
  return waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

// Whether `list` has no pids except `one` and `other`. As in /proc, a space follows each pid.
bool lists_only(std::string_view list, pid_t one, pid_t other) {
  while (!list.empty()) {
    pid_t pid = 0;
    const char* end = std::from_chars(list.begin(), list.end(), pid).ptr;
    if (end == list.end() || (pid != one && pid != other)) return false;
    list = {end + 1, list.end()};
  }
  return true;
}

// What to record so that a process stays attached. That is its whole session, whose leader may exit
// and so has no start time here. In CMD's session, which is always attached, it is the process.
ProcessInfo attachment_of(const ProcessInfo& process, pid_t command_session) {
  return process.session == command_session ? process : ProcessInfo{.pid = process.session};
}

}  // namespace

ProcessTree::ProcessTree()
    : session_(getsid(0)), steps_(kMaxProcesses), kept_attached_(kMaxProcesses) {
  std::random_device random;
  mark_ = "HOLDFAST_RUN_" + std::to_string(uint64_t{random()} << 32U | random()) + "=1";
  // A container's PID 1 adopts all orphans, not only CMD's.
  if (getpid() != 1 && !has_children()) adopter_ = getpid();
  processes_.reserve(kMaxProcesses);
  earlier_.reserve(kMaxProcesses);
  by_age_.reserve(kMaxProcesses);
}

std::pair<std::string, std::string> ProcessTree::mark() const {
  const size_t equals = mark_.find('=');
  return {mark_.substr(0, equals), mark_.substr(equals + 1)};
}

void ProcessTree::begin(pid_t leader, uint64_t started) {
  group_ = ProcessGroup::of(leader);
  started_ = started;
}

bool ProcessTree::is_within(Reach reach, const ProcessInfo& member) const {
  if (reach == Reach::group) return member.group == group_.id();
  if (reach == Reach::none || reach == Reach::all) return reach == Reach::all;
  if (member.session == session_) return true;
  const Process* known = find(processes_, member.pid);
  return reach == Reach::attached && known != nullptr && known->is_attached;
}

// -- finding the members --------------------------------------------------------------------------

bool ProcessTree::is_command(const ProcessInfo& process) const {
  return process.pid == group_.id() && process.started == started_;
}

void ProcessTree::look() {
  if (started_ == 0) return;
  earlier_.swap(processes_);
  processes_.clear();
  const bool group_exists = group_.alive();  // otherwise its id may have been reused
  PidList pids;
  for (auto pid = pids.next(); pid && processes_.size() < kMaxProcesses; pid = pids.next()) {
    const auto info = read_process(*pid);
    if (!info || info->started < started_) continue;
    Process process{*info};
    const Process* before = find(earlier_, *pid);
    if (before != nullptr && before->info.same_process(*info)) {
      process = *before;
      process.info = *info;
      process.signalled = false;
    }
    const bool in_group = group_exists && info->group == group_.id();
    const bool adopted = adopter_ != 0 && info->parent == adopter_;
    if (info->name() == kGuardName || info->name() == kWatchGuardName) process.role = Role::guard;
    if (process.role == Role::stranger && (is_command(*info) || in_group || adopted)) {
      process.role = Role::member;
    }
    processes_.push_back(process);
  }
  add_relatives();
}

// Finds members by their environment. This is a last resort, separate from look(), because reading
// the environment of a process that hangs on a dead disk can block.
void ProcessTree::look_for_marks() {
  if (adopter_ != 0) return;
  for (Process& process : processes_) {
    if (process.role == Role::stranger && environment_has(process.info.pid, mark_)) {
      process.role = Role::member;
    }
  }
  add_relatives();
}

void ProcessTree::add_relatives() {
  const auto is_member = [this](pid_t pid) {
    const Process* found = find(processes_, pid);
    return found != nullptr && found->role == Role::member;
  };
  // Pids wrap around, so a child may come before its parent.
  for (bool grew = true; grew;) {
    grew = false;
    for (Process& process : processes_) {
      const ProcessInfo& info = process.info;
      if (process.role != Role::stranger) continue;
      if (!is_member(info.parent) && !is_member(info.group) && !is_member(info.session)) continue;
      process.role = Role::member;
      grew = true;
    }
  }
  find_attached();
}

void ProcessTree::find_attached() {
  for (Process& process : processes_) {
    const bool is_member = process.role == Role::member;
    const bool is_kept =
        process.kept_in || kept_attached_.may_contain(attachment_of(process.info, session_));
    process.is_attached = is_member && (is_kept || process.info.session == session_);
    if (is_kept) keep_attached(process);  // it may have created a session
  }
  for (bool grew = true; std::exchange(grew, false);) {
    for (Process& process : processes_) {
      const ProcessInfo& info = process.info;
      if (process.role != Role::member || !info.running) continue;
      const auto inherit = [&](const Process* relative) {
        if (relative == nullptr) return;
        if (relative->is_attached) grew |= !std::exchange(process.is_attached, true);
        if (relative->kept_in) grew |= keep_attached(process);
      };
      inherit(find(processes_, info.parent));
      inherit(find(processes_, info.session));
    }
  }
}

bool ProcessTree::keep_attached(Process& process) {
  if (!process.is_attached || process.kept_in == process.info.session) return false;
  process.kept_in = process.info.session;
  kept_attached_.add(attachment_of(process.info, session_));
  return true;
}

// Marks the nested runs, their guards and their descendants. The marks stay even if a nested run is
// killed, because its guard then terminates its command, which must not be continued from here.
void ProcessTree::find_nested_runs() {
  for (bool grew = true; std::exchange(grew, false);) {
    for (Process& process : processes_) {
      Process* parent = find(processes_, process.info.parent);
      if (parent == nullptr || parent->role != Role::member) continue;
      const bool is_guard = process.role == Role::guard;
      process.is_nested_guard |= is_guard;
      // `lockctl watch` has a guard too, but no lease, so it doesn't count as a nested run.
      if (process.info.name() == kGuardName) grew |= !std::exchange(parent->is_nested_run, true);
      if (parent->is_below_run || (parent->is_nested_run && !is_guard)) {
        grew |= !std::exchange(process.is_below_run, true);
      }
    }
  }
}

void ProcessTree::note_adopted() {
  if (adopter_ == 0) return;
  std::array<char, 4096> buffer{};
  const auto children = read_children(adopter_, buffer);
  if (!children) return;
  const size_t hash = std::hash<std::string_view>{}(*children);
  if (std::exchange(children_hash_, hash) == hash) return;
  // Avoid needless scans: most jobs leave no orphans, and a scan reads a file for every process.
  if (!lists_only(*children, getpid(), group_.id())) look();
}

void ProcessTree::record_steps() {
  look();
  record_steps_of_last_look();
}

// A child that a step has started since the previous call is a step too.
void ProcessTree::record_steps_of_last_look() {
  for (bool grew = true; std::exchange(grew, false);) {
    for (Process& process : processes_) {
      if (process.role != Role::member || process.is_recorded_step) continue;
      const Process* parent = find(processes_, process.info.parent);
      const bool is_child_of_step = parent != nullptr && parent->is_recorded_step;
      if (!is_command(process.info) && !is_child_of_step) continue;
      steps_.add(process.info);
      process.is_recorded_step = true;
      grew = true;
    }
  }
}

void ProcessTree::forget_steps() {
  steps_.clear();
  for (Process& process : processes_) process.is_recorded_step = false;
}

ProcessTree::Census ProcessTree::count(Reach reach) {
  if (reach == Reach::none) return {};
  const Census census = count_once(reach);
  // Scan again if the tree seems empty. If a member forks and exits during a scan, that scan can
  // miss both the member and its child.
  return census.running + census.untouchable > 0 ? census : count_once(reach);
}

ProcessTree::Census ProcessTree::count_once(Reach reach) {
  look();
  if (reach != Reach::group) look_for_marks();
  Census census;
  bool group_seen = false;
  for (const Process& process : processes_) {
    const bool in_group = process.info.group == group_.id();
    if (process.role != Role::member || !is_within(reach, process.info)) continue;
    group_seen = group_seen || in_group;
    if (!process.info.running) {
      ++census.zombies;
    } else if (!in_group && ::kill(process.info.pid, 0) != 0 && errno == EPERM) {
      ++census.untouchable;
    } else {
      ++census.running;
    }
  }
  census.has_invisible = !group_seen && group_.alive();
  return census;
}

std::vector<ProcessInfo> ProcessTree::running(Reach reach) {
  look();
  look_for_marks();
  std::vector<ProcessInfo> found;
  for (const Process& process : processes_) {
    if (!is_within(reach, process.info)) continue;
    if (process.role == Role::member && process.info.running) found.push_back(process.info);
  }
  return found;
}

// -- signals --------------------------------------------------------------------------------------

void ProcessTree::signal_outside_group(int number, Reach reach) {
  const pid_t group = group_.alive() ? group_.id() : -1;
  for (Process& process : processes_) {
    if (process.role != Role::member || process.info.group == group) continue;
    if (!is_within(reach, process.info) || std::exchange(process.signalled, true)) continue;
    send_signal(process.info, number);
    if (number == SIGTERM && !process.is_below_run) send_signal(process.info, SIGCONT);
  }
}

void ProcessTree::terminate(Reach reach) {
  if (reach == Reach::none) return;
  // Scan before signalling, for two reasons: once a parent has died, its children can't be traced
  // to it, and the cleanup processes that a SIGTERM handler starts must not get the SIGTERM.
  if (reach != Reach::group) record_steps();
  find_nested_runs();
  for (Process& process : processes_) keep_attached(process);
  group_.terminate();
  if (reach == Reach::group) return;
  signal_outside_group(SIGTERM, reach);
  look_for_marks();
  signal_outside_group(SIGTERM, reach);
  wake_nested_guards();
}

void ProcessTree::terminate(const ProcessInfo& member) {
  find_nested_runs();
  Process* known = find(processes_, member.pid);
  if (known == nullptr) return;  // it has exited since an earlier scan
  keep_attached(*known);
  send_signal(member, SIGTERM);
  if (!known->is_below_run) send_signal(member, SIGCONT);
}

void ProcessTree::kill(Reach reach) {
  if (reach == Reach::none) return;
  // Kill the known members first, because the deadline is near and a scan takes time.
  group_.signal(SIGKILL);
  if (reach == Reach::group) return;
  for (Process& process : processes_) process.signalled = false;
  signal_outside_group(SIGKILL, reach);
  look();
  record_steps_of_last_look();
  look_for_marks();
  signal_outside_group(SIGKILL, reach);
}

}  // namespace holdfast::cli
