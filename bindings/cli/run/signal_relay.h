// Forwards the signals that lockctl receives to CMD, each once and to the right processes.
//
// A reload signal (HUP, USR1, ...) goes only to CMD, as it would without lockctl, because CMD's
// workers don't expect it. A *stop* (TERM, INT, QUIT) goes where --signal-to says. Signals from the
// terminal go to the whole group.
//
// systemd sends a stop signal to every process of a service, including CMD, and many programs treat
// a second one as "abort". So lockctl delays a stop signal briefly. If the guard has received it
// too, CMD presumably has as well, and it isn't forwarded.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "bindings/cli/guard/guard.h"
#include "bindings/cli/guard/process_group.h"

namespace holdfast::cli {

enum class SignalTo { group, command };

class SignalRelay {
 public:
  SignalRelay(ProcessGroup& group, Guard& guard, SignalTo stops_to)
      : group_(group), guard_(guard), stops_to_(stops_to) {}

  void pass_on(int number, bool is_from_terminal, int64_t now);
  // Forwards the stop signals whose delay has passed.
  void step(int64_t now);
  // When to call step() next. nullopt: no stop signal is pending.
  std::optional<int64_t> next_step() const;
  // Call it once CMD has been reaped, because its pid may be reused.
  void forget_command() { has_command_ = false; }
  // Whether another program has sent SIGTERM to every process of the job.
  bool all_had_term() const { return all_had_term_; }

 private:
  struct Stop {
    int number = 0;
    int64_t arrived = 0;
  };
  void send(int number, SignalTo to);

  ProcessGroup& group_;
  Guard& guard_;
  const SignalTo stops_to_;
  bool has_command_ = true;
  bool all_had_term_ = false;
  std::vector<Stop> waiting_;  // oldest first
};

}  // namespace holdfast::cli
