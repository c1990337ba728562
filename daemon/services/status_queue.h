// Status calls that wait: for news of the leader, and then for their turn.
//
// After a failover every client asks every node, and the news is due for all of them at once. So a
// turn answers only a few, and the node reads its peers and the renewals in between. The queue is
// not that of the reads: a client takes a late status for a dead node.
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
    base::Duration wait;  // for news, at most
    uint64_t seen_news = 0;
    bool is_urgent = false;  // it passes the others that are due
  };

  StatusQueue() = default;
  ~StatusQueue();
  KJ_DISALLOW_COPY(StatusQueue);

  // Resolves when the call is to be answered. Dropping the promise gives its place up.
  kj::Promise<void> add(const Question& question);
  // `turn` counts the looks at the sockets, and `news` is node::leader_news(). Without calls of
  // this nothing waits. True: a promise was resolved.
  bool run(uint64_t turn, uint64_t news, base::Instant now);
  base::Instant next_due() const;

 private:
  class Place;
  using Places = std::multimap<base::Instant, Place*>;

  Places waiting_;  // by the end of the wait
  Places due_;      // by the moment at which they fell due; the urgent ones earlier
  uint64_t turn_ = 0;
  uint64_t news_ = 0;
  size_t answered_ = 0;  // in this turn
};

}  // namespace holdfast::daemon
