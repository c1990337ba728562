#include "bindings/cli/run/supervisor.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/timerfd.h>
#include <sys/wait.h>

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "rpc/loop/boottime.h"

namespace holdfast::cli {
namespace {

// A `tee` behind CMD's output needs a moment to finish, and `setsid daemon &` to detach.
constexpr int64_t kSettleNs = 100'000'000;
constexpr int kLookMs = 10;       // between looks whether the tree is gone
constexpr int kSlowLookMs = 200;  // the same, when that may take long
constexpr int kMaxGuardsLost = 3;
constexpr char kRenewalFailedNote[] = "the lease could not be renewed";

bool asks_to_end(int signal_number) {
  return signal_number == SIGHUP || signal_number == SIGINT || signal_number == SIGQUIT ||
         signal_number == SIGTERM;
}

// A shell reports the signal that ended its job as 128 + N.
bool ended_by_signal(int wait_status) {
  if (WIFSIGNALED(wait_status)) return true;
  const int number = WEXITSTATUS(wait_status) - kExitSignalBase;
  return asks_to_end(number) || number == SIGKILL;
}

std::string signal_text(int number) {
  const char* name = sigabbrev_np(number);
  return "signal " + std::to_string(number) +
         (name != nullptr ? " (SIG" + std::string(name) + ")" : "");
}

// A surrounding `lockctl run` passes the terminal's Ctrl-C on with kill().
bool is_lockctl(pid_t pid) {
  const auto other = read_process(pid);
  const auto self = read_process(getpid());
  return other && self && other->name() == self->name();
}

}  // namespace

EndTimes Graces::times(base::Instant certain_until) const {
  const int64_t kill_at = certain_until.ns - margin_ns;
  const int64_t term_at = kill_at - grace_ns;
  return {term_at, kill_at, ride_out_ns == 0 ? 0 : term_at + ride_out_ns};
}

Supervisor::Supervisor(Context& context, Signals& signals, Acquisition& acquisition, Graces graces,
                       ProcessTree& tree, Guard& guard, JeopardyHook hook,
                       LeftoverPolicy leftover_policy, SignalTo stops_to)
    : context_(context),
      signals_(signals),
      acquisition_(acquisition),
      graces_(graces),
      is_service_(leftover_policy.is_service),
      tree_(tree),
      guard_(guard),
      hook_(std::move(hook)),
      relay_(tree.group(), guard, stops_to),
      timer_(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK)),
      leftovers_(context, tree, leftover_policy) {
  if (timer_.get() < 0) throw_system_error("timerfd_create");
  // The hook is our child too, and its orphans will be. From then on only the mark tells them
  // from CMD's.
  hook_.before_run([this] {
    tree_.note_adopted();
    tree_.forget_adopter();
    guard_.forget_adopter();
  });
  // CMD's orphans become our children: we can find them and reap them, wherever we run.
  prctl(PR_SET_CHILD_SUBREAPER, 1);
}

Supervisor::~Supervisor() {
  kill_tree();
}

Outcome Supervisor::run(const std::vector<std::string>& command,
                        std::vector<std::pair<std::string, std::string>> environment) {
  if (guard_.was_killed()) guard_.restart();  // the wait for the lock may have been long
  environment.push_back(tree_.mark());
  Child child(command, environment, context_.inherited, Child::Own::group);
  start(child);
  child.start();
  for (step(); !finished_; step()) wait();
  set_reach(Reach::none);
  reap();  // in a container without an init process the zombies would stay for ever
  terminal_.take_back_from_the_dead();

  if (const int error = child.exec_error(); error != 0) {
    context_.complain("invalidArgument", "cannot run " + command[0] + ": " + strerror(error));
    outcome_.status = error == ENOENT ? kExitNotFound : kExitCannotRun;
    outcome_.note = "exit status " + std::to_string(outcome_.status) + ": " + strerror(error);
  }
  if (const int64_t paused_ns = time_paused(rpc::boottime_now().ns); paused_ns > 0) {
    outcome_.note +=
        "; paused for " + format_duration(std::chrono::ceil<milliseconds>(nanoseconds(paused_ns)));
  }
  outcome_.note += leftovers_.history_text();
  const bool is_unfinished = outcome_.status == 0 && leftovers_.has_cut_off_work();
  if (is_unfinished) outcome_.status = kExitUnfinished;
  if (!outcome_.ended_early) leftovers_.report(is_unfinished);
  return outcome_;
}

void Supervisor::start(const Child& child) {
  leader_ = child.pid();
  const auto info = proc_is_usable() ? read_process(leader_) : std::nullopt;
  const uint64_t started = info ? info->started : 0;
  tree_.begin(leader_, started);
  reach_ = Reach::all;
  times_ = newest_times();
  guard_.set_times(guard_times());
  guard_.watch(leader_, started);
  if (terminal_.interactive() && terminal_.ours()) give_terminal();
}

void Supervisor::wait() {
  const int64_t by_lease =
      knows_of_pause_ ? std::max(times_.term_at, times_.ride_until) : times_.term_at;
  const int64_t next_signal = terminated_ ? kill_at_ : by_lease;
  rpc::arm_timerfd(timer_.get(), {std::min(next_signal, relay_.next_step().value_or(INT64_MAX))});
  pollfd events[] = {{signals_.fd(), POLLIN, 0},
                     {acquisition_.fd(), POLLIN, 0},
                     {guard_.fd(), POLLIN, 0},
                     {timer_.get(), POLLIN, 0}};
  // Once KILL is due, the timer has nothing more to say.
  const int64_t now = rpc::boottime_now().ns;
  const int64_t since_kill = terminated_ ? now - kill_at_ : -1;
  // Members that are not our children end, and stop, without a SIGCHLD.
  const bool must_look = leader_ended_ || terminated_ || late_stops_.is_watching();
  const bool is_brief = terminated_
                            ? since_kill <= kSecondNs
                            : leader_ended_ && !knows_of_pause_ && time_since_end(now) < kSettleNs;
  const int look_ms = is_brief ? kLookMs : kSlowLookMs;
  poll(events, since_kill >= 0 ? 3 : 4, must_look ? look_ms : -1);
}

void Supervisor::step() {
  acquisition_.clear_fd();
  forget_steps_after_reload();
  take_signals();  // in which we may be stopped for a while
  const int64_t now = rpc::boottime_now().ns;
  relay_.step(now);
  watch_guard(now);  // it says so before it ends anybody: after a death, its word is there
  const bool is_kill_due = terminated_ && now >= kill_at_;
  if (is_kill_due) kill_tree();
  if (leader_ended_ || is_kill_due) clear_up(now);
  // Read the clock again, because the guard may have sent the SIGKILL during that look.
  if (terminated_ && rpc::boottime_now().ns >= kill_at_) leftovers_.note_grace_over();
  // A look takes time, and finds nobody also if the guard has ended the leftovers meanwhile.
  if (finished_ && guard_.has_begun_ending() && !outcome_.ended_early) {
    finished_ = false;
    follow_guard(rpc::boottime_now().ns);
  }
  if (!finished_) watch_lease(now);  // else a loss comes too late to matter
  undo_late_stops();
}

// -- CMD ------------------------------------------------------------------------------------------

// The children come last: a SIGCONT may say that a surrounding run has stopped them.
void Supervisor::take_signals() {
  for (bool has_news = true; std::exchange(has_news, false);) {
    while (const auto number = signals_.next()) {
      if (*number == SIGCHLD) {
        has_news = true;
      } else if (*number == SIGCONT) {
        on_continued();
      } else {
        forward(*number);
      }
    }
    if (has_news) reap();
  }
}

void Supervisor::forward(int number) {
  if (number == SIGTERM) leftovers_.note_sigterm();
  if (guard_.is_paused() && on_signal_in_pause(number)) return;
  // Any other signal may kill CMD, even one that is meant as a reload.
  if (!leader_ended_ && number != SIGWINCH && number != SIGTSTP) {
    tree_.record_steps();
    steps_recorded_at_ = rpc::boottime_now().ns;
  }
  if (number == SIGHUP) {
    hangup_at_ = rpc::boottime_now().ns;  // it may as well be a reload
  } else if (asks_to_end(number)) {
    stop_signal_ = number;
  }
  const bool is_ctrl_c =
      number == SIGINT && (signals_.came_from_kernel() || is_lockctl(signals_.sender()));
  if (is_ctrl_c) {
    got_ctrl_c_ = true;
    // CMD is gone and can't decide any more, so Ctrl-C has its usual effect.
    if (leader_ended_) outcome_.interrupted = true;
  }
  // At a hangup the shell signals its jobs. An alarm comes from the kernel, but not by a key.
  const bool is_from_terminal = is_ctrl_c || (signals_.came_from_kernel() && number != SIGALRM) ||
                                (number == SIGHUP && terminal_.is_hangup(signals_.sender()));
  const bool is_reload = is_service_ && number == SIGHUP && !is_from_terminal;
  // The job's last processes are a part of its work, so that is no success any more.
  if (awaits_leftovers_ && asks_to_end(number) && !is_reload && !leftovers_.is_cut_short()) {
    leftovers_.cut_short();
    if (outcome_.status == 0) outcome_.status = kExitSignalBase + number;
    outcome_.note += "; " + signal_text(number) + " ended the wait for its leftovers";
  }
  relay_.pass_on(number, is_from_terminal, rpc::boottime_now().ns);
  if (number == SIGTSTP && leader_ended_) stop_with_leftovers();
}

// A signal such as SIGHUP didn't stop the job if CMD has survived it for the grace. A process that
// was a step then may have become a daemon by the time the job is stopped.
void Supervisor::forget_steps_after_reload() {
  if (!steps_recorded_at_ || leader_ended_ || stop_signal_ != 0 || terminated_) return;
  if (rpc::boottime_now().ns - *steps_recorded_at_ <= graces_.grace_ns) return;
  const auto command = read_process(leader_);
  if (!command || !command->running || guard_.has_begun_ending()) return;
  tree_.forget_steps();
  steps_recorded_at_.reset();
}

void Supervisor::reap() {
  int status = 0;
  for (pid_t pid = 0; (pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0;) {
    // The guard may send the SIGKILL first, so only the exit status shows who died of it.
    const bool is_kill_due = terminated_ && rpc::boottime_now().ns >= kill_at_;
    if (is_kill_due && WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL) {
      leftovers_.note_killed(pid);
    }
    if (pid != leader_ || leader_ended_) continue;  // an orphan, or a helper
    WIFSTOPPED(status) ? on_stopped(WSTOPSIG(status)) : on_ended(status);
  }
}

void Supervisor::on_ended(int wait_status) {
  leader_ended_ = true;
  relay_.forget_command();
  terminal_.take_back(leader_);
  const int status =
      WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : kExitSignalBase + WTERMSIG(wait_status);
  const int64_t now = rpc::boottime_now().ns;
  const bool is_hangup = status != 0 && hangup_at_ && now - *hangup_at_ <= graces_.grace_ns;
  if (!outcome_.ended_early) {
    outcome_.status = status;
    outcome_.note = WIFEXITED(wait_status) ? "exit status " + std::to_string(status)
                                           : "killed by " + signal_text(WTERMSIG(wait_status));
    if (WIFEXITED(wait_status) && (stop_signal_ != 0 || is_hangup)) {
      outcome_.note += " after " + signal_text(stop_signal_ != 0 ? stop_signal_ : SIGHUP);
    }
  }
  if (!outcome_.ended_early && status == kExitSignalBase + SIGINT) {
    outcome_.caller_missed_interrupt = witness_ && witness_->saw_interrupt();
    outcome_.interrupted =
        WIFSIGNALED(wait_status) && (got_ctrl_c_ || outcome_.caller_missed_interrupt);
  }
  witness_.reset();
  ended_at_ = now - time_paused(now);
  if (stop_signal_ != 0 || ended_by_signal(wait_status)) leftovers_.cut_short();
  if (stop_signal_ != 0 || terminated_ || has_only_the_guard()) return;
  if (leftovers_.is_cut_short()) {
    const bool died_of_hangup = is_hangup && status == kExitSignalBase + SIGHUP;
    if (!died_of_hangup && !outcome_.caller_missed_interrupt) leftovers_.note_crash();
    return;
  }
  const JobEnd failure = is_hangup ? JobEnd::hangup : JobEnd::failure;
  awaits_leftovers_ = leftovers_.begin(status == 0 ? JobEnd::success : failure);
}

// CMD stopped. On a terminal we stop too, so that the shell takes over; elsewhere nobody would
// continue us, and the lease would be lost for a stop that may last a moment.
void Supervisor::on_stopped(int number) {
  if (!terminal_ || terminated_ || guard_.is_paused()) return;
  if (late_stops_.is_watching() && number == SIGSTOP) {
    undo_late_stops();
    if (const auto info = read_process(leader_); info && !info->stopped) return;
  }
  const bool wants_terminal = number == SIGTTIN || number == SIGTTOU;
  if (wants_terminal && terminal_.ours()) {
    // It ran beside the other parts of a pipeline and now needs the terminal itself.
    give_terminal();
    tree_.group().signal(SIGCONT);
    return;
  }
  terminal_.take_back(leader_);
  // The shell waits for all of our group, a script between it and us included.
  if (signals_.stop_self(true)) return;  // the SIGCONT that woke us is the next signal
  // No shell controls us. Without the terminal CMD would stop again and again: the kernel's answer
  // to a group that nobody will continue is a hangup.
  if (wants_terminal) tree_.group().signal(SIGHUP);
  resume();
}

// Ctrl-Z after CMD's end, when no stop of CMD can follow. A bounded wait stands still meanwhile.
void Supervisor::stop_with_leftovers() {
  const int64_t stopped_at = rpc::boottime_now().ns;
  on_stopped(SIGTSTP);
  // From term_at on it is a pause, or the end.
  ended_at_ += std::max<int64_t>(std::min(rpc::boottime_now().ns, times_.term_at) - stopped_at, 0);
}

// A surrounding run that has paused our tree leaves it to us (ProcessTree::resume()).
void Supervisor::on_continued() {
  if (signals_.was_queued() && !terminated_) guard_.set_paused(true);
  resume();
}

// As `fg` asks. But only the lease ends a pause, and we may have been stopped for too long.
void Supervisor::resume() {
  if (guard_.is_paused() || rpc::boottime_now().ns >= times_.term_at) return;
  if (!leader_ended_ && terminal_.ours() && terminal_.interactive()) give_terminal();
  tree_.group().signal(SIGCONT);
}

void Supervisor::give_terminal() {
  try {
    if (!witness_) witness_.emplace(context_.inherited, leader_);
  } catch (const Failure& failure) {
    context_.verbose(std::string("Ctrl-C will reach only the command: ") + failure.what());
  }
  terminal_.give(leader_);
}

// -- the end of the tree --------------------------------------------------------------------------

void Supervisor::set_reach(Reach reach) {
  reach_ = reach;
  guard_.set_reach(reach);
}

void Supervisor::kill_tree() {
  guard_.is_paused() && reach_ != Reach::none ? tree_.kill_paused() : tree_.kill(reach_);
}

// The usual end, and it needs no look at every process: each member has a child of ours above it.
bool Supervisor::has_only_the_guard() const {
  std::array<char, 64> buffer{};
  return proc_is_usable() && read_children(getpid(), buffer) == std::to_string(guard_.pid()) + " ";
}

// CMD has ended, or is being ended. Ends what it left behind, and finds out when that is gone.
void Supervisor::clear_up(int64_t now) {
  if (has_only_the_guard()) {
    finished_ = true;
    if (knows_of_pause_ && now >= times_.kill_at && outcome_.status == 0) {
      end_unrenewed(
          {.note = "the paused command was continued, and finished without its lock",
           .consequence =
               "another process resumed the paused command, which finished without its lock"},
          now);
    }
    return;
  }
  if (terminated_) {
    finished_ = is_done_ending(now);
    return;
  }
  if (relay_.next_step()) return;
  // Ending a leftover lets it run, for its TERM.
  const bool is_uncertain = guard_.is_paused() || now >= times_.term_at;
  if ((is_uncertain || time_since_end(now) < kSettleNs) && !leftovers_.is_cut_short()) return;
  awaits_leftovers_ = leftovers_.are_awaited(nanoseconds(time_since_end(now)));
  if (awaits_leftovers_) return;
  set_reach(leftovers_.take_stock());
  finished_ = tree_.count(reach_).is_empty();
  if (!finished_) begin_ending(now, !relay_.all_had_term());
}

// A process that has outlived its KILL may write yet. Only another user's process is given up:
// outside of CMD's group when the lease is lost, and outside of its session when the user says so
// (Leftovers::abandons()).
bool Supervisor::is_done_ending(int64_t now) {
  const ProcessTree::Census census = tree_.count(reach_);
  if (census.is_empty() || now <= kill_at_ + kSecondNs) return leader_ended_ && census.is_empty();
  const std::vector<ProcessInfo> survivors = tree_.running(reach_);
  bool waits = !leader_ended_ || census.running > 0;
  if (!waits && census.untouchable > 0 && acquisition_.has_lease()) {
    const auto is_abandoned = [this](const ProcessInfo& each) { return leftovers_.abandons(each); };
    // A scan misses a process that forks and exits meanwhile, so an empty one proves nothing.
    waits = survivors.empty() || !std::ranges::all_of(survivors, is_abandoned) ||
            !tree_.count(Reach::session).is_empty();
  }
  leftovers_.report_survivors(survivors, waits, !leader_ended_);
  return !waits;
}

void Supervisor::begin_ending(int64_t now, bool with_term) {
  terminated_ = true;
  // TERM comes with a CONT. A tree that stands still without its lock must not run again.
  if (now >= times_.kill_at) guard_.set_paused(true);
  const bool is_paused = guard_.is_paused();
  kill_at_ = is_paused ? now : std::min(now + graces_.grace_ns, times_.kill_at);
  const bool is_first = guard_.begin_ending(kill_at_);
  if (is_paused) return kill_tree();
  if (is_first && with_term) tree_.terminate(reach_);
}

// -- the guard ------------------------------------------------------------------------------------

void Supervisor::watch_guard(int64_t now) {
  if (guard_.was_killed()) replace_guard(now);
  if (guard_.has_begun_ending()) follow_guard(now);
}

// It acted because we did not: we were stopped, or the machine is busy.
void Supervisor::follow_guard(int64_t now) {
  if (!knows_of_pause_ && acquisition_.ends_by_max_hold() && now >= newest_times().term_at) {
    return end_by_max_hold(now);
  }
  if (knows_of_pause_) {
    return end_unrenewed(
        {.note = kRenewalFailedNote, .consequence = "the paused command was killed"}, now);
  }
  end_unrenewed({.note = "the lease was not renewed in time, since lockctl was stopped",
                 .consequence = "the command was terminated while lockctl was stopped"},
                now);
}

// Somebody killed it. If there can't be a new one, CMD is ended: it must not run where nothing
// would end it in time.
void Supervisor::replace_guard(int64_t now) {
  try {
    guard_.stop();
    if (++guards_lost_ > kMaxGuardsLost) throw Failure(kExitLimit, "", "it was killed repeatedly");
    guard_.restart();
    context_.verbose("the guard process was killed; lockctl started a new one");
  } catch (const Failure& error) {
    end_early(kExitLimit, "resourceExhausted",
              fmt::format("the guard process is gone ({})", error.what()),
              fmt::format("terminating the command, which could outlive {}: lockctl's "
                          "guard process can't be restarted ({})",
                          acquisition_.lock_names(), error.what()),
              now);
  }
}

// The guard's TERM is the second line: late enough to leave the first word to us.
EndTimes Supervisor::guard_times() const {
  const int64_t delay = graces_.margin_ns / 2;
  return {times_.term_at + delay, times_.kill_at,
          times_.ride_until == 0 ? 0 : times_.ride_until + delay};
}

// -- the lease ------------------------------------------------------------------------------------

// No renewal moves the end by --max-hold, so there is nothing to ride out.
EndTimes Supervisor::newest_times() const {
  EndTimes times = graces_.times(acquisition_.certain_until());
  if (acquisition_.ends_by_max_hold()) times.ride_until = 0;
  return times;
}

void Supervisor::watch_lease(int64_t now) {
  const EndTimes newest = newest_times();
  if (newest.kill_at > times_.kill_at && !outcome_.ended_early) {
    times_ = newest;
    guard_.set_times(guard_times());
  }
  if (outcome_.ended_early) return;
  if (!acquisition_.lost() && !terminated_ && ride_out(now)) return;
  if (!knows_of_pause_) {
    hook_.tell(
        acquisition_.in_jeopardy() ? JeopardyHook::State::jeopardy : JeopardyHook::State::safe,
        acquisition_.deadline());
  }
  if (const auto why = acquisition_.lost()) {
    end_lost(*why, now);
  } else if (now >= times_.term_at && acquisition_.ends_by_max_hold()) {
    end_by_max_hold(now);
  } else if (now >= times_.term_at && knows_of_pause_) {
    end_unrenewed({.note = kRenewalFailedNote, .consequence = "killing the paused command"}, now);
  } else if (now >= times_.term_at) {
    end_unrenewed({.note = "the lease could not be renewed and is about to end",
                   .consequence = "terminating the command",
                   .is_before_deadline = true},
                  now);
  }
}

// The note reaches the history only if the session is still alive: a lost one is never closed.
void Supervisor::end_lost(const Error& loss, int64_t now) {
  std::string note = loss.what();
  if (const std::string lock = acquisition_.lost_lock(); !lock.empty()) {
    const bool is_overdue = has_detail(loss, "maxHoldMs");
    note = fmt::format("'{}' was {}", lock,
                       is_overdue ? "held for longer than its max_hold" : "taken away by force");
  }
  end_early(kExitLost, kLost, note, acquisition_.loss_message(loss) + "; terminating the command",
            now);
}

void Supervisor::end_by_max_hold(int64_t now) {
  end_early(
      kExitLost, "timeout", "the lock was held for --max-hold",
      "reached the --max-hold limit for " + acquisition_.lock_names() + "; terminating the command",
      now);
}

void Supervisor::end_unrenewed(const UnrenewedEnd& texts, int64_t now) {
  if (!begin_early_end(kExitLost, texts.note, now)) return;
  hook_.tell(JeopardyHook::State::lost, acquisition_.deadline());
  // Last, since finding the cause waits for the cell's thread.
  const std::string cause = texts.is_before_deadline ? acquisition_.with_cause(kRenewalFailed)
                                                     : acquisition_.why_expired();
  context_.complain(
      kLost, fmt::format("lost {}: {}; {}", acquisition_.lock_names(), cause, texts.consequence));
}

void Supervisor::end_early(int exit, const std::string& code, const std::string& note,
                           const std::string& message, int64_t now) {
  if (!begin_early_end(exit, note, now)) return;
  context_.complain(code, message);
  if (exit == kExitLost) hook_.tell(JeopardyHook::State::lost, acquisition_.deadline());
}

bool Supervisor::begin_early_end(int exit, const std::string& note, int64_t now) {
  if (outcome_.ended_early) return false;
  const std::string own_end = awaits_leftovers_ ? "; the command's " + outcome_.note : "";
  outcome_ = {.status = exit, .ended_early = true, .note = "ended by lockctl: " + note + own_end};
  set_reach(Reach::all);
  if (!terminated_) begin_ending(now);
  return true;
}

}  // namespace holdfast::cli
