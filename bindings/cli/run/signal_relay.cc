#include "bindings/cli/run/signal_relay.h"

#include <signal.h>

namespace holdfast::cli {
namespace {

// When a sender such as systemd signals every process of the job, the guard is assumed to get the
// signal at most this long after lockctl.
constexpr int64_t kStopSpreadNs = 200'000'000;
// On a busy machine, lockctl may read its signal this much later than the guard does.
constexpr int64_t kLookBackNs = 2'000'000'000;

}  // namespace

void SignalRelay::pass_on(int number, bool is_from_terminal, int64_t now) {
  if (is_from_terminal || number == SIGTSTP) return send(number, SignalTo::group);
  const bool is_stop = number == SIGTERM || number == SIGINT || number == SIGQUIT;
  if (!is_stop) return send(number, SignalTo::command);
  waiting_.push_back({number, now});
}

void SignalRelay::step(int64_t now) {
  while (!waiting_.empty()) {
    const Stop stop = waiting_.front();
    if (guard_.take_signal(stop.number, stop.arrived - kLookBackNs)) {
      all_had_term_ = all_had_term_ || stop.number == SIGTERM;
    } else if (now >= stop.arrived + kStopSpreadNs) {
      send(stop.number, stops_to_);
    } else {
      return;
    }
    waiting_.erase(waiting_.begin());
  }
}

std::optional<int64_t> SignalRelay::next_step() const {
  if (waiting_.empty()) return std::nullopt;
  return waiting_.front().arrived + kStopSpreadNs;
}

void SignalRelay::send(int number, SignalTo to) {
  if (to == SignalTo::group) {
    group_.signal(number);
  } else if (has_command_) {
    kill(group_.id(), number);
  }
}

}  // namespace holdfast::cli
