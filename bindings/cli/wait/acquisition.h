// A lock, or several at once, being acquired, and kept, while the main thread stays free for
// signals: the library's callbacks leave word here and ring a descriptor.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cli/process/unique_fd.h"
#include "bindings/cli/verb.h"
#include "holdfast/holdfast.h"
#include "lockcore/base/time.h"

namespace holdfast::cli {

class Guard;

inline constexpr char kRenewalFailed[] = "the lease could not be renewed";

class Acquisition {
 public:
  // Opens a session and acquires under it. `guard_process`, unless it is null, outlives this
  // object, and learns the lease as soon as it is open.
  Acquisition(const Cell& cell, const AcquireOptions& options, Guard* guard_process);
  // Gives back what is held, and closes the cell: the lease ends now.
  ~Acquisition();
  Acquisition(const Acquisition&) = delete;
  Acquisition& operator=(const Acquisition&) = delete;

  bool has_run_out() const;  // a lease was opened, and its deadline has passed
  // Asks again under a new lease, for the time that is left. fd() changes.
  void begin_again();
  base::Instant wait_ends() const { return wait_ends_; }

  // Readable when something below has changed.
  int fd() const;
  void clear_fd();

  bool answered() const;  // acquired, or surely not, or failed
  bool acquired() const;
  // What went wrong, if anything did: the acquire, or the lease since.
  std::optional<Error> failure() const;
  void rethrow() const;
  std::optional<Error> lost() const;  // the lease or the lock is not certainly ours any more
  std::string lost_lock() const;      // the name, if lost() is about one lock rather than the lease
  std::string lock_names() const;     // "lock 'a'" or "locks 'a', 'b'"
  std::string loss_message(const Error& loss) const;         // names the locks that `loss` affects
  std::string with_cause(const std::string& problem) const;  // appends why renewals fail
  std::string why_expired() const;      // for a lease whose deadline has passed
  bool has_lease() const;               // it is renewed or suspended, even if a lock is lost
  bool in_jeopardy() const;             // the renewal is overdue
  Deadline deadline() const;            // of the newest renewal, for people and other programs
  base::Instant certain_until() const;  // the same, exactly, by rpc::boottime_now()
  bool ends_by_max_hold() const;        // and not by the lease
  uint64_t token() const { return tokens().front(); }
  std::vector<uint64_t> tokens() const;  // of all locks, as AcquireOptions::wishes() has them
  std::vector<uint32_t> permit_numbers() const;  // of a semaphore
  std::string lease() const;                     // empty until it is open

  // The last renewal is older than those of a client that runs and reaches its cell.
  bool is_stale() const;
  // Renews, and asks whether the locks are still held. Nothing happens while that is under way. A
  // yes moves confirmed_until(), a no is a loss, and after an outage the caller asks again.
  void confirm();
  base::Instant confirmed_until() const;  // as certain_until()
  // For as long as the locks are held: it lets them outlast a longer silence of the cell.
  void renew_often();
  // The job gets SIGTERM this long before the deadline, so a renewal must succeed by then.
  void set_stop_margin(std::chrono::nanoseconds margin);

  // How the work has ended, for the history.
  void set_end_note(const std::string& note);
  // Closes the lease. Gives the locks back first, or with `at_least` leaves them to the cell.
  // Throws what Grant::release() throws; `unavailable` if that would wait for longer than
  // `patience`; `lease_lost` if the lease had already ended.
  void release(std::chrono::milliseconds patience);
  // Leaves lock and lease to whoever has their names.
  OpenedLease detach();

 private:
  struct State;
  void begin(const AcquireOptions& options, Guard* guard_process);
  void abandon(bool close_cell);
  void verify_held();
  Session session() const;

  Cell cell_;
  std::shared_ptr<State> state_;  // also held by callbacks that may still come
  base::Instant wait_ends_ = base::kNever;
};

}  // namespace holdfast::cli
