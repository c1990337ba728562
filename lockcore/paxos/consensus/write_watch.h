// WriteWatch: the leader's view of whether each member's disk completes its writes. One object
// serves one ballot. A membership change stops waiting for a stalled member's test write, and is
// refused (P9). Only a completed write shows that a disk works: a hang takes time to be detected.
//
// A node with a hung disk still responds to heartbeats, so only its write progress reveals the
// hang. A member *owes* a write while it has not stored everything that it was sent. It is stalled
// if it owes a write, and has stored nothing for much longer than its previous write took. So
// neither an idle member nor a consistently slow one counts as stalled.
//
// Each member also reports how long its previous write took, because a new ballot has no
// measurements yet. Without that report, a follower whose fsync takes 3 s would seem stalled when
// one change directly follows another: its first vote in the new ballot waits for the write of its
// promise, and so arrives only after 6 s.
#pragma once

#include <cstdint>
#include <map>

#include "lockcore/base/ids.h"
#include "lockcore/base/time.h"

namespace holdfast::paxos {

class WriteWatch {
 public:
  struct Sample {
    uint64_t stored = 0;  // grows with each completed write
    bool owes = false;
    base::Duration last_write = {};  // as measured by the member; 0: not reported
  };

  explicit WriteWatch(base::NodeId self) : self_(self) {}

  void note(base::NodeId member, Sample sample, base::Instant now);
  // For a member that is unreachable or mending: its lack of progress says nothing about its disk.
  void forget(base::NodeId member) { progress_.erase(member); }
  bool is_stalled(base::NodeId member, Sample sample, base::Instant now) const;

 private:
  struct Progress {
    void advance(Sample sample, base::Instant now);

    uint64_t stored = 0;
    base::Instant owes_since = base::kNever;  // reset when `stored` grows; kNever: nothing is owed
    base::Duration took = {};                 // the duration of the last write that it owed
    base::Duration reported = {};             // Sample::last_write
  };

  base::NodeId self_;
  std::map<base::NodeId, Progress> progress_;
};

}  // namespace holdfast::paxos
