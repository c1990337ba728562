// The facts that take a memory: for how long a node has been silent or behind, and how often its
// link has failed. They outlast a new connection, which proves nothing. They end with the peer's
// process, so a rolling restart leaves no trace.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>

#include "daemon/services/facts.h"

namespace holdfast::daemon {

class PeerHistory {
 public:
  // A member's hello was admitted.
  void on_linked(base::NodeId peer, uint64_t process_nonce, base::Instant now);
  // One of the two nodes has refused the other.
  void on_refusal(base::NodeId peer, base::Instant now);
  // The replica keeps a refusal for ever. It counts only until the peer answers again.
  bool is_refused(const paxos::Replica::PeerView& peer) const;

  // Remembers this moment, and fills in the durations. Before `awake_since` this node stood still,
  // which is no fault of the others.
  void complete(Facts& facts, base::Instant awake_since, base::Instant now);

 private:
  struct Peer {
    base::Instant known_since;
    uint64_t process_nonce = 0;
    bool has_joined = false;
    base::Instant linked_at = {};  // the first connection since its last answer
    base::Instant alive_at = {};
    base::Instant refused_at = {};
    base::Instant down_at = {};  // when the link was last seen down
    bool is_down = false;
    size_t outages = 0;
  };
  struct Mark {
    base::Slot chosen;
    base::Instant at;
  };

  void complete_link(const Facts& facts, LinkFacts& link, base::Instant awake_since,
                     base::Instant now);
  // For how long a later slot has been chosen, counted from `since` at the earliest.
  base::Duration behind_for(base::Slot reached, base::Instant since, base::Instant now) const;

  std::map<base::NodeId, Peer> peers_;
  std::deque<Mark> marks_;  // both fields ascend
  base::Ballot leads_in_;
  base::Instant leads_since_;
};

}  // namespace holdfast::daemon
