// StallWatch: decides whether a leader whose disk stalls should resign (L4). One object serves one
// ballot. Safety doesn't depend on it.
//
// Renewals don't wait for disk writes, but an election needs three sequential writes, during which
// no lease is renewed. So the leader resigns only if a quorum of other voters writes much faster
// than it does, which it measures by timing their votes. It doesn't resign for a brief stall: each
// new leader resets every lease's TTL (L1), so frequent elections would keep dead holders' locks.
//
// The leader times only the votes for proposals made while its disk hangs. Older votes can mislead:
// if shared storage stops after the followers have written a slot, but before the leader has, the
// followers seem fast, yet none could write a promise. An idle leader proposes an empty batch, the
// *test write*, to get votes that it can time.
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

  // The voter has been sent all proposals, including some that are new to it.
  void on_sent(base::NodeId voter, base::Instant now);
  void on_vote(const Peer& from, base::Instant now);

  bool wants_test_write(base::Instant now) const;
  // The voter that should take over. nullptr: this leader should not resign.
  const Peer* successor(base::Instant now) const;

 private:
  // Measures a voter's latency, for one vote at a time.
  struct Timing {
    base::Slot awaited;  // 0: none
    base::Instant awaited_since;
    base::Instant asked_at = base::kNever;  // when the last completed measurement began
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
