#include "bindings/cli/run/leftovers.h"

#include <signal.h>

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include <fmt/format.h>

namespace holdfast::cli {
namespace {

constexpr size_t kMaxNamed = 5;
constexpr size_t kMaxNamedOverdue = 100;  // each may have lost data

// "nginx (pid 12), sleep (pid 13) and 4 more"
std::string named(const std::vector<ProcessInfo>& processes, size_t most = kMaxNamed) {
  std::string text;
  for (size_t i = 0; i < std::min(processes.size(), most); ++i) {
    text += fmt::format("{}{} (pid {})", i == 0 ? "" : ", ", processes[i].name(), processes[i].pid);
  }
  if (processes.size() <= most) return text;
  return fmt::format("{} and {} more", text, processes.size() - most);
}

std::vector<ProcessInfo> oldest_first(std::vector<ProcessInfo> processes) {
  std::ranges::sort(processes, &ProcessInfo::is_older_than);
  return processes;
}

// If a process forks and exits during a scan, that scan can miss both the process and its child.
// The scan before it finds the process, and the scan after it finds the child.
std::vector<ProcessInfo> in_either_scan(std::vector<ProcessInfo> found,
                                        const std::vector<ProcessInfo>& found_later) {
  for (const ProcessInfo& process : found_later) {
    if (!contains(found, process)) found.push_back(process);
  }
  return found;
}

std::string wait_text(std::chrono::nanoseconds waited) {
  return format_duration(std::chrono::duration_cast<std::chrono::milliseconds>(waited));
}

}  // namespace

// -- the wait -------------------------------------------------------------------------------------

bool Leftovers::begin(JobEnd job) {
  job_ = job;
  return !judge().awaited.empty();
}

void Leftovers::note_crash() {
  const Processes members = oldest_first(tree_.running());
  crash_readers_ = readers_.find(members, PipeReaders::Daemons::covered);
  std::ranges::copy(find_opaque(members), std::back_inserter(crash_readers_));
}

bool Leftovers::are_all_daemons(const Processes& processes) const {
  return job_ == JobEnd::success && policy_.covers_daemons() &&
         std::ranges::none_of(processes, [this](const ProcessInfo& each) {
           return each.group == tree_.group().id() || contains(terminated_, each);
         });
}

Leftovers::Verdict Leftovers::judge() {
  const Processes members = oldest_first(tree_.running());
  // This is checked throughout a daemon's life, so skip the costly look at its descriptors.
  if (are_all_daemons(members)) return {members, {}, {}};
  const Processes readers =
      readers_.find(members, policy_.covers_daemons() ? PipeReaders::Daemons::covered
                                                      : PipeReaders::Daemons::left_running);
  const Processes opaque = find_opaque(members);
  for (const ProcessInfo& reader : find_fed(readers, members, opaque))
    fed_at_[reader.pid] = waited_;
  Verdict verdict;
  for (const ProcessInfo& process : members) {
    LeftoverFacts facts{.is_in_group = process.group == tree_.group().id(),
                        .is_reader = contains(readers, process),
                        .is_opaque = contains(opaque, process),
                        .is_attached = tree_.is_within(Reach::attached, process)};
    if (fed_at_.contains(process.parent)) fed_at_.emplace(process.pid, fed_at_[process.parent]);
    if (fed_at_.contains(process.pid)) facts.input_ended_for = waited_ - fed_at_[process.pid];
    const bool had_term = contains(terminated_, process);
    const Fate fate = had_term ? Fate::end : fate_of(facts, policy_, job_, waited_);
    if (fate == Fate::await) verdict.awaited.push_back(process);
    if (fate != Fate::end) continue;
    verdict.to_end.push_back(process);
    // The cleanup processes that a SIGTERM handler starts must not get a SIGTERM themselves.
    const bool is_cleanup = kill_at_ && !contains(awaited_, process);
    if (had_term || is_cleanup || fate_of(facts, policy_, job_, {}) != Fate::await) continue;
    verdict.overdue.push_back(process);
    verdict.has_overdue_opaque |= !facts.is_reader;
  }
  return verdict;
}

bool Leftovers::are_awaited(std::chrono::nanoseconds waited) {
  if (is_cut_short()) return false;
  waited_ = waited;
  // Without /proc, only the group is known.
  if (!proc_is_usable()) return policy_.option == EndLeftovers::wait && tree_.group().alive();
  Verdict verdict = judge();
  // Scan again before ending the wait or cancelling a SIGKILL: a scan can miss a forking process.
  if (verdict.awaited.empty() || (kill_at_ && verdict.to_end.empty())) verdict = judge();
  awaited_ = verdict.awaited;
  std::erase_if(fed_at_,
                [this](const auto& each) { return waited_ - each.second > policy_.grace; });

  if (verdict.to_end.empty()) kill_at_.reset();
  if (kill_at_ && waited_ >= *kill_at_ && verdict.overdue.empty()) {
    note_grace_over();
    for (const ProcessInfo& process : verdict.to_end) send_signal(process, SIGKILL);
    if (waited_ > *kill_at_ + std::chrono::seconds(1)) report_survivors(verdict.to_end, true);
  }
  if (!verdict.overdue.empty()) {
    report_overdue(verdict);
    terminate(verdict.to_end);
  }
  if (verdict.awaited.empty()) return kill_at_.has_value();
  report_wait(verdict.awaited);
  // Terminate the leftovers that aren't awaited right away. They may have the readers' pipes open
  // for writing, and the readers would then never see EOF.
  if (!std::exchange(has_waited_, true)) terminate(in_either_scan(verdict.to_end, judge().to_end));
  return true;
}

void Leftovers::terminate(const Processes& processes) {
  for (const ProcessInfo& process : processes) {
    if (contains(terminated_, process)) continue;
    note_ended(process);
    tree_.terminate(process);
    terminated_.push_back(process);
    kill_at_ = waited_ + policy_.grace;
  }
}

Reach Leftovers::take_stock() {
  // The wait is over, so a process that would have been awaited is terminated instead.
  const auto is_ended = [this](const LeftoverFacts& facts) {
    return fate_of(facts, policy_, job_, waited_) != Fate::leave;
  };
  Reach reach = Reach::none;
  if (is_ended({.is_in_group = true})) reach = Reach::group;
  if (is_ended({.is_attached = true})) reach = Reach::attached;
  if (is_ended({})) reach = Reach::all;
  if (!proc_is_usable() && tree_.group().alive()) note_cut_off();
  const Processes first_scan = tree_.running();
  for (const ProcessInfo& process : in_either_scan(first_scan, tree_.running())) {
    if (is_ended_by_signal()) interrupted_.push_back(process);
    // After a signal, terminating CMD's process group is expected, and isn't reported.
    const bool is_known = is_cut_short() && tree_.is_within(Reach::group, process) &&
                          !contains(awaited_, process) && !contains(crash_readers_, process);
    if (is_known || contains(terminated_, process)) continue;
    tree_.is_within(reach, process) ? note_ended(process) : kept_.push_back(process);
  }
  return reach;
}

bool Leftovers::abandons(const ProcessInfo& survivor) const {
  if (tree_.is_within(Reach::session, survivor)) return false;
  return was_told_to_give_up_ || (policy_.option == EndLeftovers::none && !tree_.is_step(survivor));
}

// -- the reports ----------------------------------------------------------------------------------

void Leftovers::note_ended(const ProcessInfo& process) {
  const bool may_signal = send_signal(process, 0);
  if (!may_signal) return;
  // Python's resource tracker ignores SIGTERM, and exits by itself soon after the command.
  if (process.ignores_sigterm) {
    has_ignored_sigterm_ = true;
  } else {
    note_cut_off();
  }
  if (!contains(overdue_, process)) ended_.push_back(process);
}

void Leftovers::note_cut_off() {
  if (job_ == JobEnd::success && policy_.option == EndLeftovers::unset) has_cut_off_work_ = true;
}

void Leftovers::note_grace_over() {
  if (has_ignored_sigterm_) note_cut_off();
}

void Leftovers::note_killed(pid_t pid) {
  const auto process = std::ranges::find(interrupted_, pid, &ProcessInfo::pid);
  if (process != interrupted_.end()) killed_.push_back(*process);
}

void Leftovers::report_wait(const Processes& awaited) {
  if (!has_waited_) {
    note_unless_quiet(context_, "the command has ended; keeping the lock for " + named(awaited));
  }
  if (waited_ <= kLeftoverPatience || !long_awaited_.empty()) return;
  long_awaited_ = awaited;
  if (are_all_daemons(awaited)) {
    return note(context_, "still keeping the lock for the daemons " + named(awaited) +
                              "; if they are only helpers of a service that has exited, use "
                              "--end-leftovers all");
  }
  note(context_,
       fmt::format(
           "the command exited a minute ago; still keeping the lock for {}; to terminate all "
           "background processes instead, even daemons, use --end-leftovers all{}",
           named(awaited), policy_.is_service ? "" : "; to limit the wait, use --max-hold"));
}

void Leftovers::report_overdue(const Verdict& verdict) {
  overdue_.insert(overdue_.end(), verdict.overdue.begin(), verdict.overdue.end());
  note(context_,
       fmt::format(
           "the command {} {} ago; ending {}; {}", job_ == JobEnd::success ? "ended" : "failed",
           wait_text(waited_), named(verdict.overdue, kMaxNamedOverdue),
           verdict.has_overdue_opaque
               ? "to wait for processes whose pipes lockctl can't inspect, use --end-leftovers wait"
               : "to wait for processes that read the command's "
                 "pipes, use --end-leftovers readers"));
}

void Leftovers::report_survivors(const Processes& survivors, bool keeps_lock, bool has_command) {
  Processes daemons;
  if (keeps_lock && !has_command && !has_offered_to_give_up_) {
    std::ranges::copy_if(survivors, std::back_inserter(daemons), [this](const ProcessInfo& each) {
      return !tree_.is_within(Reach::session, each) && !abandons(each) && !send_signal(each, 0);
    });
  }
  if (survivors.empty() || (keeps_lock && !survivors_.empty() && daemons.empty())) return;
  survivors_ = survivors;
  std::string outcome = keeps_lock
                            ? "keeping the lock until it exits, as long as the lease can be renewed"
                            : "it goes on without the lock, and may still write";
  if (!daemons.empty()) {
    has_offered_to_give_up_ = true;
    outcome += fmt::format(
        "; to give up {}, which may still write, and release the lock, send SIGTERM to lockctl",
        named(daemons));
    const auto is_step = [this](const ProcessInfo& each) {
      return tree_.is_step(each) || tree_.is_within(Reach::attached, each);
    };
    if (std::ranges::none_of(daemons, is_step)) outcome += ", or use --end-leftovers none";
  }
  note(context_,
       fmt::format("can't end {}: it belongs to another user, or is stuck in the kernel; {}",
                   named(survivors), outcome));
}

void Leftovers::report(bool is_unfinished) const {
  const bool has_chosen = policy_.option != EndLeftovers::unset;
  if (!ended_.empty()) {
    const char* advice =
        "; use --end-leftovers wait to wait for such processes, or start a daemon with "
        "setsid -f DAEMON >LOG 2>&1";
    const bool omits_advice =
        is_ended_by_signal() || has_chosen || is_unfinished || policy_.is_service;
    note(context_,
         "ended what the command left running: " + named(ended_) + (omits_advice ? "" : advice));
  }
  if (is_unfinished) {
    const char* last_advice =
        policy_.is_service
            ? "--end-leftovers all suits a service that stays in the foreground, "
              "but can truncate the output of pipe readers"
            : "start a daemon with setsid -f DAEMON >LOG 2>&1; avoid --end-leftovers "
              "group, which can truncate the output of pipe readers";
    note(context_,
         fmt::format("the command succeeded, but lockctl terminated a background process, and so "
                     "exits with status 80; use --end-leftovers wait if that process is a step of "
                     "the job, or --end-leftovers readers if it is a helper; {}",
                     last_advice));
  }
  if (!killed_.empty()) {
    note(context_,
         fmt::format("sent SIGKILL to {}, which outlived the command by more than --kill-grace; "
                     "if the command is a shell that starts a service, use exec, as in "
                     "sh -c 'cd DIR && exec SERVICE', so that lockctl waits for it to stop",
                     named(killed_)));
  }
  if (kept_.empty()) return;
  if (!policy_.awaits_readers()) {
    return context_.verbose("still running without the lock: " + named(kept_));
  }
  note_unless_quiet(
      context_, "still running without the lock, outside the command's session: " + named(kept_) +
                    "; if that is a step of the job and not a daemon, use --end-leftovers wait");
}

std::string Leftovers::history_text() const {
  std::string text;
  const auto add = [&text](const std::string& words, const Processes& processes) {
    if (!processes.empty()) text += fmt::format("; {}: {}", words, named(processes));
  };
  Processes ended_late = overdue_;
  std::erase_if(ended_late, [this](const ProcessInfo& each) { return contains(survivors_, each); });
  add("leftovers were ended", ended_);
  add("leftovers were ended at the bound of the wait", ended_late);
  add("leftovers were killed after the kill grace", killed_);
  add("waited " + wait_text(waited_) + " for leftovers", long_awaited_);
  add("lockctl could not end", survivors_);
  return text;
}

}  // namespace holdfast::cli
