// Pending status calls. Each may wait for a new leader ("news"), and then waits for its turn.
//
// After a failover, every client's call to every node becomes ready at once. So each turn responds
// to only a few, and the node handles peer messages and renewals in between. Status calls don't
// share the queue of reads, because a client treats a node whose status is late as dead.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <map>

#include "lockcore/base/time.h"

namespace holdfast::daemon {

class StatusQueue {
 public:
  struct Question {
    base::Instant now;
    base::Duration wait;  // the longest time to wait for news
    uint64_t seen_news = 0;
    bool is_urgent = false;     // goes ahead of other calls that are ready
    bool is_loss_news = false;  // the wait also ends if the node no longer knows a leader
  };

  StatusQueue() = default;
  ~StatusQueue();
  KJ_DISALLOW_COPY(StatusQueue);

  // Resolves when it is the call's turn. Dropping the promise removes the call from the queue.
  kj::Promise<void> add(const Question& question);
  // Resolves calls that are ready, and returns true if there were any. `turn` counts the event
  // loop's polls, and `news` is node::leader_news(). Until the first run(), add() resolves at once.
  bool run(uint64_t turn, uint64_t news, base::Instant now);
  base::Instant next_due() const;

 private:
  class Place;
  using Places = std::multimap<base::Instant, Place*>;

  Places waiting_;  // keyed by the time at which the wait ends
  Places due_;      // keyed by the time of becoming ready, less a head start if urgent
  uint64_t turn_ = 0;
  uint64_t news_ = 0;
  size_t answered_ = 0;  // in this turn
};

}  // namespace holdfast::daemon
