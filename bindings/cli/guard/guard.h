// The guard: a process of its own that acts when lockctl can't, because it was stopped or killed.
//
// When lockctl is gone (the socket's end), the guard ends CMD's tree at once: nobody renews the
// lease now. When the tree is gone it closes the lease, so the next in line need not wait for the
// TTL. It closes the lease too if lockctl was still waiting for the lock.
//
// When lockctl is stopped, the times of the lease pass, and the guard ends the tree at those. In
// both cases TERM and CONT come first, and KILL after the grace, in any case before the lease's
// local deadline, hence before the cell gives the lock to another (G4).
//
// With --ride-out the tree is paused in place of that TERM. Either process may pause it, and the
// guard keeps it so; only lockctl continues it. A paused tree gets no TERM, just the KILL.
//
// The two processes share a page of memory, and no messages queue up: a guard that was stalled, or
// a new one, finds the newest times there. The guard runs in its own session, so that neither the
// terminal's signals nor a `kill -9 -GROUP` reach it. With --ride-out it only has its own process
// group, because its anchors must be in CMD's session (anchors.h).
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cli/guard/helper_process.h"
#include "bindings/cli/guard/process_tree.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

constexpr int64_t kSecondNs = 1'000'000'000;

// When CMD's tree gets which signal, in ns of rpc::boottime_now().
struct EndTimes {
  int64_t term_at = 0;
  int64_t kill_at = 0;
  int64_t ride_until = 0;  // from term_at until then the tree is paused instead; 0: it isn't
};

struct GuardBoard;

class Guard {
 public:
  // `tree` outlives the guard; null: there is no CMD. Failure: no process to be had.
  Guard(const Context& context, std::chrono::milliseconds ttl, ProcessTree* tree, int64_t grace_ns,
        bool rides_out = false);
  // The guard process ends, and does nothing more.
  ~Guard();
  Guard(const Guard&) = delete;
  Guard& operator=(const Guard&) = delete;

  // For a verb that waits for a lock and runs no CMD. Null if it won't wait, or if there is no
  // process to be had: the verb works without a guard too.
  static std::unique_ptr<Guard> for_wait(const Context& context, const AcquireOptions& options);

  // Call it from one thread at a time.
  void set_lease(const std::string& lease);
  // The arguments are those of ProcessTree::begin().
  void watch(pid_t leader, uint64_t started);
  void set_times(const EndTimes& times);
  void set_reach(Reach reach);
  void forget_adopter();

  // The tree stands still, or is about to. The guard wakes lockctl when it has paused it.
  void set_paused(bool is_paused);
  bool is_paused() const;
  // Ask after set_times(), before continuing the tree. False: the guard is still stopping it by the
  // older times, and wakes lockctl when it is done.
  bool make_way();

  // lockctl begins to end the tree. False: the guard has begun already, and has sent the TERM.
  bool begin_ending(int64_t kill_at);
  bool has_begun_ending() const;

  // Whether the guard process got this SIGINT, SIGQUIT or SIGTERM after that time. It has its own
  // name and session, so that means that the signal went to every process of the service. Each
  // signal is reported once.
  bool take_signal(int number, int64_t since);

  // Readable when the process was killed; -1 after a restart() that failed.
  int fd() const { return process_ ? process_->fd() : -1; }
  pid_t pid() const { return process_ ? process_->pid() : -1; }
  bool was_killed() const { return process_ && other_end_is_gone(process_->fd()); }
  // Failure: no process to be had.
  void restart();
  void stop() { process_.reset(); }

 private:
  struct Unmap {
    void operator()(GuardBoard* board) const;
  };
  void wake() const;

  const Inherited& inherited_;
  ProcessTree* const tree_;
  const int64_t grace_ns_;
  const bool rides_out_;
  std::vector<std::string> close_command_;  // without the lease's id
  std::unique_ptr<GuardBoard, Unmap> board_;
  std::optional<HelperProcess> process_;
};

}  // namespace holdfast::cli
