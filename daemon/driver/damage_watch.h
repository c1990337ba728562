// Tracks corruption in this node's databases, and schedules integrity checks and repairs (P11).
#pragma once

#include <algorithm>

#include "daemon/services/node_access.h"
#include "daemon/system/log.h"
#include "lockcore/store/writer_thread.h"

namespace holdfast::daemon {

class DamageWatch {
 public:
  // `before` holds this process's results from the last time that it had the databases open.
  DamageWatch(Verification before, base::Duration check_every, base::Duration election,
              base::Instant now);

  const Verification& found() const { return found_; }
  base::Instant next_due() const { return std::min(check_at_, mend_at_); }

  // Returns true if the caller should have both databases checked, or false if a check is running.
  bool begin_check();
  bool take_due_check(base::Instant now);
  // Returns true if state.db should be repaired now. See Replica::may_discard_state().
  bool take_due_mending(base::Instant now, bool may_discard_state);
  // Processes the writer threads' results. Returns true if they show that state.db is corrupt.
  bool on_finished(store::Finished& finished, bool others_vote, base::Instant now);

 private:
  Verification found_;
  int checking_ = 0;  // the number of databases still being checked
  const base::Duration check_every_;
  const base::Duration mend_after_;
  base::Instant check_at_;
  base::Instant mend_at_ = base::kNever;
  Throttle unmended_;
};

}  // namespace holdfast::daemon
