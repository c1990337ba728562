// Passes the signals that lockctl gets on to CMD: each to the right processes, and once.
//
// A reload (HUP, USR1, ...) goes to CMD alone, as it would without lockctl: CMD's workers don't
// expect it. A stop (TERM, INT, QUIT) goes where --signal-to says. The terminal's signals go to the
// whole group.
//
// systemd sends a stop to every process of a service, so CMD has it already, and many programs take
// a second one for "abort". So a stop waits a moment here, and is dropped if the guard got it too.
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
  // Sends the stops that have waited long enough.
  void step(int64_t now);
  // When step() has something to do; nullopt: no stop waits.
  std::optional<int64_t> next_step() const;
  // CMD was reaped, so its pid may be a stranger's.
  void forget_command() { has_command_ = false; }
  // Somebody else has sent SIGTERM to every process.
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
