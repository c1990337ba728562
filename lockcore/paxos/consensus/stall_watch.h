// StallWatch: decides whether a leader whose disk stalls should resign (L4). One object serves one
// ballot. Safety doesn't depend on it.
//
// Renewals need no disk, but an election needs three writes in a row, and no lease is renewed
// meanwhile. So the leader resigns only for a quorum of other voters that write much faster than
// it does. It times their votes to find out. It sits out a hiccup: each new leader gives every
// lease its full TTL (L1), so frequent elections would keep a dead holder's lock for ever.
//
// Only votes for proposals made while the disk hangs count. Counter-example: shared storage stops
// just after the followers have written a slot, and before the leader has. They seem fast, but none
// of them could write a promise. So an idle leader proposes an empty batch, as a test write.
#pragma once

#include <map>

#include "lockcore/base/time.h"
#include "lockcore/paxos/consensus/proposer.h"
#include "lockcore/paxos/log/log.h"
#include "lockcore/paxos/log/write_gate.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class StallWatch {
 public:
  StallWatch(const Options& options, const Membership& members, const WriteGate& gate,
             const Log& log, const Proposer& proposer, base::Instant now)
      : election_(options.election),
        members_(members),
        gate_(gate),
        log_(log),
        proposer_(proposer),
        leads_since_(now) {}

  // The voter was sent new proposals, through the newest one.
  void on_sent(base::NodeId voter, base::Instant now);
  void on_vote(const Peer& from, base::Instant now);

  bool wants_test_write(base::Instant now) const;
  // The voter that should lead instead. nullptr: this leader stays.
  const Peer* successor(base::Instant now) const;

 private:
  // One vote of each voter is timed at a time.
  struct Timing {
    base::Slot awaited;  // 0: none
    base::Instant awaited_since;
    base::Instant asked_at = base::kNever;  // of the last timed vote that has come
    base::Duration took;
  };

  bool is_much_faster(const Peer& voter, base::Instant now) const;
  template <class IsFit>
  const Peer* find_with_quorum(base::Instant now, IsFit is_fit) const;

  base::Duration election_;
  const Membership& members_;
  const WriteGate& gate_;
  const Log& log_;
  const Proposer& proposer_;
  base::Instant leads_since_;
  base::Instant last_sent_at_;
  std::map<base::NodeId, Timing> timings_;
};

}  // namespace holdfast::paxos
