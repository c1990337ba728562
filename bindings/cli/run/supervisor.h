// Runs CMD under a lock that is held: passes signals on, shares the terminal, and ends CMD's
// processes (process_tree.h) before the lock can be another's. They get TERM and, after the grace,
// KILL:
//  - CMD ended by itself: the leftovers that leftover_fate.h says;
//  - a signal ended CMD: the whole tree;
//  - the lease is lost, or its local deadline is near: the whole tree, with KILL before that
//    deadline;
//  - lockctl itself is stopped or killed: the guard ends the whole tree (guard.h).
// With --ride-out a near deadline pauses the tree instead (supervisor_pause.cc).
//
// It must never block: the guard would hear of no renewal, and end a healthy job.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "bindings/cli/guard/guard.h"
#include "bindings/cli/guard/process_tree.h"
#include "bindings/cli/process/signals.h"
#include "bindings/cli/process/terminal.h"
#include "bindings/cli/run/child.h"
#include "bindings/cli/run/interrupt_witness.h"
#include "bindings/cli/run/jeopardy_hook.h"
#include "bindings/cli/run/late_stops.h"
#include "bindings/cli/run/leftovers.h"
#include "bindings/cli/run/signal_relay.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/wait/acquisition.h"

namespace holdfast::cli {

inline constexpr char kLost[] = "leaseNotFound";  // as all tools call a lease that is over

struct Graces {
  int64_t grace_ns = 0;   // between TERM and KILL
  int64_t margin_ns = 0;  // between KILL and the lease's deadline: KILL takes a moment
  int64_t ride_out_ns = 0;

  // When the tree has to get what, for a lease that is certain until then.
  EndTimes times(base::Instant certain_until) const;
};

struct Outcome {
  int status = 0;            // CMD's exit status, or why there is none (126, 127, 76, 73), or 80
  bool ended_early = false;  // CMD was ended because the lock or the guard was lost
  bool interrupted = false;  // CMD died of Ctrl-C
  std::string note = {};     // how CMD has ended, for the history
  // Ctrl-C ended CMD while CMD had the terminal, so lockctl's own process group has not got it.
  bool caller_missed_interrupt = false;
};

// Describes a job that is terminated because its lease was not renewed.
struct UnrenewedEnd {
  const char* note;  // stored in the history
  const char* consequence;
  bool is_before_deadline = false;
};

class Supervisor {
 public:
  // `guard` was made with `tree`.
  Supervisor(Context& context, Signals& signals, Acquisition& acquisition, Graces graces,
             ProcessTree& tree, Guard& guard, JeopardyHook hook, LeftoverPolicy leftover_policy,
             SignalTo stops_to);
  // After an exception it kills the tree: the lock is about to be given back.
  ~Supervisor();
  Supervisor(const Supervisor&) = delete;
  Supervisor& operator=(const Supervisor&) = delete;

  // Returns when the lock may be given back.
  Outcome run(const std::vector<std::string>& command,
              std::vector<std::pair<std::string, std::string>> environment);

 private:
  void start(const Child& child);
  void wait();
  void step();

  void take_signals();
  void forward(int signal_number);
  void forget_steps_after_reload();
  void reap();
  void on_ended(int wait_status);
  void on_stopped(int signal_number);
  void stop_with_leftovers();
  void on_continued();
  void resume();
  void give_terminal();

  void set_reach(Reach reach);
  bool has_only_the_guard() const;
  void kill_tree();
  int64_t time_since_end(int64_t now) const { return now - time_paused(now) - ended_at_; }
  void clear_up(int64_t now);
  bool is_done_ending(int64_t now);
  void begin_ending(int64_t now, bool with_term = true);

  void watch_guard(int64_t now);
  void follow_guard(int64_t now);
  void replace_guard(int64_t now);
  EndTimes guard_times() const;
  EndTimes newest_times() const;
  void watch_lease(int64_t now);
  void end_lost(const Error& loss, int64_t now);
  void end_by_max_hold(int64_t now);
  void end_unrenewed(const UnrenewedEnd& texts, int64_t now);  // says why the renewals fail
  // `note` is stored in the history, where scripts may match it. `message` is for people.
  void end_early(int exit, const std::string& code, const std::string& note,
                 const std::string& message, int64_t now);
  bool begin_early_end(int exit, const std::string& note, int64_t now);  // false: already begun

  // supervisor_pause.cc
  bool ride_out(int64_t now);
  bool pause();
  bool on_signal_in_pause(int signal_number);
  void undo_late_stops();
  int64_t time_paused(int64_t now) const;

  Context& context_;
  Signals& signals_;
  Acquisition& acquisition_;
  const Graces graces_;
  const bool is_service_;
  ProcessTree& tree_;
  Guard& guard_;
  JeopardyHook hook_;
  SignalRelay relay_;
  int guards_lost_ = 0;
  Terminal terminal_;
  std::optional<InterruptWitness> witness_;  // from when CMD gets the terminal until it ends
  UniqueFd timer_;

  pid_t leader_ = -1;
  bool leader_ended_ = false;         // and reaped
  int stop_signal_ = 0;               // the last SIGINT, SIGQUIT or SIGTERM that lockctl has got
  std::optional<int64_t> hangup_at_;  // its last SIGHUP
  bool got_ctrl_c_ = false;           // lockctl itself has
  // When forward() last recorded the steps; nullopt once they are forgotten.
  std::optional<int64_t> steps_recorded_at_;
  Outcome outcome_;

  Leftovers leftovers_;
  int64_t ended_at_ = 0;       // CMD's end, on a clock that stands still during a pause
  Reach reach_ = Reach::none;  // none also before CMD starts, and when all is over
  bool awaits_leftovers_ = false;
  bool finished_ = false;

  EndTimes times_;               // by the lease; move with every renewal
  bool terminated_ = false;      // the tree had its TERM, by us or by the guard: never twice
  bool knows_of_pause_ = false;  // the guard, or a surrounding run, may have paused the tree first
  int64_t kill_at_ = 0;          // then it gets KILL; at most times_.kill_at

  int64_t paused_at_ = 0;  // while knows_of_pause_
  int64_t earlier_pauses_ns_ = 0;
  LateStops late_stops_;
};

}  // namespace holdfast::cli
