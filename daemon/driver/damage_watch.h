// What is known about damage in this node's databases: when to check them, and when to mend (P11).
#pragma once

#include <algorithm>

#include "daemon/services/node_access.h"
#include "daemon/system/log.h"
#include "lockcore/store/writer_thread.h"

namespace holdfast::daemon {

class DamageWatch {
 public:
  // `before`: what this process knew of the databases when it last had them open.
  DamageWatch(Verification before, base::Duration check_every, base::Duration election,
              base::Instant now);

  const Verification& found() const { return found_; }
  base::Instant next_due() const { return std::min(check_at_, mend_at_); }

  // True: the caller asks the writer to check both databases. False: a check is under way.
  bool begin_check();
  bool take_due_check(base::Instant now);
  // True: the record is to be mended now. `may_discard_state`: the other nodes can do without it.
  bool take_due_mending(base::Instant now, bool may_discard_state);
  // Takes in what the writer found. Returns whether the record is damaged.
  bool on_finished(store::Finished& finished, bool others_vote, base::Instant now);

 private:
  Verification found_;
  int checking_ = 0;  // databases whose check is under way
  const base::Duration check_every_;
  const base::Duration mend_after_;
  base::Instant check_at_;
  base::Instant mend_at_ = base::kNever;
  Throttle unmended_;
};

}  // namespace holdfast::daemon
