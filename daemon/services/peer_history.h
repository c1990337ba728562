// The facts that need history: how long a peer has been unresponsive or lagging, and how often its
// link has failed. They survive a reconnect, which doesn't prove that the peer is healthy. They are
// reset when the peer restarts, so a rolling restart leaves no trace.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>

#include "daemon/services/facts.h"

namespace holdfast::daemon {

class PeerHistory {
 public:
  // Called when a member's hello has been accepted.
  void on_linked(base::NodeId peer, uint64_t process_nonce, base::Instant now);
  // Called when this node has rejected the peer, or the peer has rejected this node.
  void on_refusal(base::NodeId peer, base::Instant now);
  // The replica remembers a rejection forever. Here it counts only until the peer responds again.
  bool is_refused(const paxos::Replica::PeerView& peer) const;

  // Records the current state, and fills in the durations in `facts`. This node was paused before
  // `awake_since`, so that time doesn't count against its peers.
  void complete(Facts& facts, base::Instant awake_since, base::Instant now);

 private:
  struct Peer {
    base::Instant known_since;
    uint64_t process_nonce = 0;
    bool has_joined = false;
    base::Instant linked_at = {};  // the first connection since the peer's last response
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
  // How long a slot after `reached` has been chosen, counting from `since` at the earliest.
  base::Duration behind_for(base::Slot reached, base::Instant since, base::Instant now) const;

  std::map<base::NodeId, Peer> peers_;
  std::deque<Mark> marks_;  // ascending in both fields
  base::Ballot leads_in_;
  base::Instant leads_since_;
};

}  // namespace holdfast::daemon
