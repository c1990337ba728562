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

// A node hears a peer for so many election timeouts after its ClockReply.
constexpr int64_t kHeardElections = 4;

struct Peer {
  base::NodeId id;
  std::string address;
  // P9: the peer belongs to a newer configuration than this node knows. It can tell this node what
  // it missed, even if all the members that this node knows are gone.
  bool stranger = false;

  // -- the link (admission.h)
  bool admitted = false;       // this process admitted its hello, so its messages count
  bool connected = false;      // and its link is up, as far as this node knows
  std::optional<Hello> hello;  // the last admitted one
  base::PeerMark mark;         // the most that it has reported about its disk (P10)
  base::PeerMark stored_mark;  // the part of `mark` that went to log.db
  std::string our_refusal;     // why this node last refused it; empty: it is admitted
  std::string its_refusal;     // why it last refused this node

  // -- its answers to this node as the leader
  base::Instant heard_at = base::kNever;  // its last answer in the current ballot
  bool mends = false;                     // P11, as of that answer
  base::Duration last_write;              // as of that answer
  base::Slot accepted, chosen, applied, recorded;

  // -- its answers to ClockQuery
  std::optional<StateHealth> state_health;  // nullopt: its current process hasn't answered
  base::Instant echoed;                     // when the newest query that it answered was sent
  base::Instant replied_at;                 // when the last answer came
  std::vector<base::NodeId> hears;          // as that answer says

  // When a long message to or from it last made progress (slow_link.h).
  base::Instant busy_at = base::kNever;

  // The highest slot that it is known to have written. A node doesn't vote for the slots that it
  // fetches, and a learner fetches all of them, so those count once they are recorded.
  base::Slot stored() const { return std::max(accepted, recorded); }

  // Raises `mark` to what `hello` reports.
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
