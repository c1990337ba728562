// The signals that lockctl passes on to CMD, as events on a descriptor.
#pragma once

#include <signal.h>

#include <optional>

#include "bindings/cli/process/inherited.h"
#include "bindings/cli/process/unique_fd.h"

namespace holdfast::cli {

// Blocks them for this thread and those that it makes later, so it is made before any. What was
// ignored when lockctl was started (nohup, trap '' INT) stays ignored.
class Signals {
 public:
  explicit Signals(const Inherited& inherited);
  // Gives back the mask of the start: what arrives then has its usual effect.
  ~Signals();
  Signals(const Signals&) = delete;
  Signals& operator=(const Signals&) = delete;

  int fd() const { return fd_.get(); }
  std::optional<int> next();  // none: nothing has arrived
  // Of the signal that next() gave last. The kernel sends those of the terminal's keys.
  bool came_from_kernel() const { return came_from_kernel_; }
  bool was_queued() const { return was_queued_; }  // by sigqueue(), and not by kill()
  pid_t sender() const { return sender_; }
  // Those by which people and service managers end a program.
  static bool ends(int signal_number);

  // Stops this process, or its whole group, as the terminal's stop key would, and returns when it
  // goes on. False, at once: the kernel discarded the stop, because no shell is there to continue
  // us.
  bool stop_self(bool whole_group);

 private:
  sigset_t before_;
  UniqueFd fd_;
  bool came_from_kernel_ = false;
  bool was_queued_ = false;
  pid_t sender_ = 0;
};

// Ends this process by that signal, so that a shell sees what happened.
[[noreturn]] void die_by(int signal_number);

// Thrown to end this process by that signal after all destructors have run.
struct Interrupted {
  int signal_number;
};

// Sends SIGINT to the other processes of our group, as the terminal does at Ctrl-C.
void interrupt_own_group();

// The kernel drops signals to the first process of a container unless it has handlers. If we are
// that process, this gives the signals that end programs their usual effect.
void obey_signals_as_first_process();

}  // namespace holdfast::cli
