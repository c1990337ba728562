// Supervisor: --ride-out. The tree is paused while its lock is uncertain, and resumes only when the
// cell has confirmed the lease and every lock. Otherwise it is killed without running again.
#include <signal.h>

#include <fmt/format.h>

#include "bindings/cli/run/supervisor.h"
#include "bindings/cli/text/text.h"
#include "rpc/loop/boottime.h"

namespace holdfast::cli {

// Returns true if the tree stays paused for now, and false if it is running or must be terminated.
bool Supervisor::ride_out(int64_t now) {
  const bool is_uncertain = now >= times_.term_at;
  if (is_uncertain && now >= times_.ride_until) return false;
  if (is_uncertain && !guard_.is_paused() && !pause()) return false;
  if (!guard_.is_paused()) return false;
  if (!std::exchange(knows_of_pause_, true)) {
    paused_at_ = std::min(now, times_.term_at);  // the guard may have paused it earlier
    terminal_.take_back(leader_);                // so that Ctrl-C reaches us
    if (is_uncertain) {
      hook_.tell(JeopardyHook::State::suspended, acquisition_.deadline());
      const auto most = std::chrono::nanoseconds(graces_.ride_out_ns);
      note_unless_quiet(
          context_,
          fmt::format("the command is paused for up to {}, until the cell confirms {}: {}",
                      format_duration(std::chrono::duration_cast<milliseconds>(most)),
                      acquisition_.lock_names(), acquisition_.with_cause(kRenewalFailed)));
    }
  }
  // Read the clock again, because pausing takes time.
  if (rpc::boottime_now().ns >= graces_.times(acquisition_.confirmed_until()).term_at) {
    if (!is_uncertain) acquisition_.confirm();
    return true;
  }
  if (!guard_.make_way()) return true;
  earlier_pauses_ns_ = time_paused(now);
  knows_of_pause_ = false;
  guard_.set_paused(false);
  if (!leader_ended_ && terminal_.ours() && terminal_.interactive()) give_terminal();
  late_stops_.watch(tree_.resume(), now);
  note_unless_quiet(context_, "the lock is still held; the command goes on running");
  return false;
}

int64_t Supervisor::time_paused(int64_t now) const {
  return earlier_pauses_ns_ + (knows_of_pause_ ? now - paused_at_ : 0);
}

void Supervisor::undo_late_stops() {
  const int64_t now = rpc::boottime_now().ns;
  if (!guard_.is_paused() && now < times_.term_at) late_stops_.undo(now);
}

// Returns false if a process can't be stopped, because it belongs to another user. The job must
// then be terminated instead: sudo forwards SIGTERM to its command, but can't forward SIGSTOP.
bool Supervisor::pause() {
  guard_.set_paused(true);
  if (tree_.pause(times_.kill_at)) return true;
  guard_.set_paused(false);
  note(context_, "the command can't be paused: some of its processes belong to another user");
  return false;
}

// Returns true if the signal was handled. A terminating signal makes lockctl kill the paused
// command. It isn't forwarded, because the command would have to run without its lock to handle it.
bool Supervisor::on_signal_in_pause(int number) {
  if (number == SIGTSTP) {
    signals_.stop_self(true);
    return true;
  }
  const bool is_hangup =
      number == SIGHUP && (signals_.came_from_kernel() || terminal_.is_hangup(signals_.sender()));
  if (number != SIGTERM && number != SIGINT && number != SIGQUIT && !is_hangup) return false;
  end_unrenewed(
      {.note = "lockctl was told to end while the lease was uncertain",
       .consequence = "killing the paused command, because lockctl received a signal to exit"},
      rpc::boottime_now().ns);
  outcome_.interrupted = number == SIGINT && signals_.came_from_kernel();
  return true;
}

}  // namespace holdfast::cli
