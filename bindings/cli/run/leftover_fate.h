// Decides what to do with a process that outlives CMD: wait for it, terminate it, or leave it.
//
// A process that is still reading the job's output can't be told from a server that never exits, so
// CMD's exit status decides. After a success the wait is unlimited, because terminating a reader
// could lose data. After a failure it is limited, or a server would block the next holder forever.
#pragma once

#include <algorithm>
#include <chrono>

namespace holdfast::cli {

inline constexpr std::chrono::nanoseconds kLeftoverPatience = std::chrono::minutes(1);

enum class EndLeftovers { unset, readers, group, all, none, wait };  // --end-leftovers

struct LeftoverPolicy {
  EndLeftovers option = EndLeftovers::unset;
  bool is_service = false;  // under `elect`, where a standby is waiting for the lock
  std::chrono::nanoseconds grace{0};

  constexpr bool awaits_readers() const {
    return option == EndLeftovers::unset || option == EndLeftovers::readers;
  }
  // A service may daemonize, and must not run beside the next leader.
  constexpr bool covers_daemons() const { return is_service && awaits_readers(); }
  // `timeout`, `set -m` and `su` move a step out of CMD's group, and it must not outlive the hold.
  constexpr bool covers_attached() const { return !is_service && awaits_readers(); }
};

enum class JobEnd {
  success,
  failure,
  hangup,     // a failure just after a SIGHUP: CMD may have left its work running
  cut_short,  // a signal terminated CMD, or interrupted the wait for its leftovers
};

struct LeftoverFacts {
  bool is_in_group = false;  // CMD's process group
  bool is_reader = false;    // of one of the job's pipes (pipe_readers.h)
  bool is_opaque = false;    // its descriptors can't be read, so it may be a reader
  // The time since another leftover last had the reader's pipe open for writing.
  std::chrono::nanoseconds input_ended_for = std::chrono::nanoseconds::max();
  bool is_attached = false;  // see process_tree.h
};

enum class Fate { await, end, leave };

// `waited` is the time for which the leftovers have run since CMD exited.
constexpr Fate fate_of(const LeftoverFacts& process, const LeftoverPolicy& policy, JobEnd job,
                       std::chrono::nanoseconds waited) {
  using enum EndLeftovers;
  if (job == JobEnd::cut_short || policy.option == all) return Fate::end;
  if (policy.option == wait) return Fate::await;
  const bool is_daemon = !process.is_in_group && !(process.is_attached && policy.covers_attached());
  if (policy.awaits_readers()) {
    const bool is_bounded = job != JobEnd::success && policy.option == unset;
    const auto bound = is_bounded && policy.is_service ? policy.grace : kLeftoverPatience;
    if (process.is_reader) {
      // gzip and mail write their output only once their input ends. So when the wait times out,
      // the pipe's writers are terminated first, which takes up to one grace period. The reader
      // then gets a second grace period to finish.
      const bool is_flushing =
          process.input_ended_for < policy.grace && waited < bound + 2 * policy.grace;
      return !is_bounded || waited < bound || is_flushing ? Fate::await : Fate::end;
    }
    if (process.is_opaque && !is_daemon) {
      return waited < std::min(bound, kLeftoverPatience) ? Fate::await : Fate::end;
    }
  }
  if (policy.covers_daemons() && is_daemon) {
    return job == JobEnd::success ? Fate::await : Fate::end;
  }
  // A script's trap for SIGHUP may exit while a step with its own session is still running.
  if (job == JobEnd::hangup) return Fate::end;
  return is_daemon || policy.option == none ? Fate::leave : Fate::end;
}

}  // namespace holdfast::cli
