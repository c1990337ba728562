// Peer: what this node knows about another node. docs/internals/protocol.md says which of these
// facts survive a restart of the peer.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "lockcore/base/log_row.h"
#include "lockcore/base/time.h"
#include "lockcore/paxos/message.h"

namespace holdfast::paxos {

// A peer counts as reachable for this many election timeouts after its last ClockReply.
constexpr int64_t kHeardElections = 4;

struct Peer {
  base::NodeId id;
  std::string address;
  // P9: the peer is not a member of this node's configuration, but has a newer one. This node can
  // catch up from it, even if all the members that this node knows are gone.
  bool stranger = false;

  // -- the link (admission.h)
  bool admitted = false;       // this process admitted its hello, and accepts its messages
  bool connected = false;      // it is admitted and its link is up, as far as this node knows
  std::optional<Hello> hello;  // the last admitted one
  bool has_restarted = false;  // since this process started, so the peer is the younger one
  base::PeerMark mark;         // the highest durable state that it has reported (P10)
  base::PeerMark stored_mark;  // `mark` as last written to log.db
  std::string our_refusal;     // why this node last refused it; empty: it is admitted
  std::string its_refusal;     // why it last refused this node

  // -- from its replies to this node as the leader
  base::Instant heard_at = base::kNever;  // its last reply in the current ballot
  bool mends = false;                     // it is repairing corrupt data (P11)
  base::Duration last_write;              // how long its last write to log.db took
  base::Slot accepted, chosen, applied, recorded;

  // -- from its ClockReply messages
  std::optional<StateHealth> state_health;  // nullopt: its current process hasn't replied
  base::Instant echoed;                     // when this node sent the newest answered query
  base::Instant replied_at;                 // when its last reply arrived
  std::vector<base::NodeId> hears;          // the voters that it can reach

  // When a large message to or from the peer last made progress (slow_link.h).
  base::Instant busy_at = base::kNever;

  // The highest slot that the peer is known to have written. A vote shows that a slot is written,
  // but fetched slots, which are all that a learner gets, have no vote. They count once recorded.
  base::Slot stored() const { return std::max(accepted, recorded); }

  void raise_mark() {
    if (hello->start_count > mark.start_count) {
      mark.start_count = hello->start_count;
      mark.process_nonce = hello->process_nonce;
    }
    mark.promised = std::max(mark.promised, hello->promised);
    mark.highest_accepted = std::max(mark.highest_accepted, hello->highest_accepted);
  }
};

}  // namespace holdfast::paxos
