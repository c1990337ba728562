// Support for links that are so slow that one message takes longer than an election timeout.
//
// A row of 512 KiB takes four seconds at 1 Mbit/s, and heartbeats may have to wait behind it. With
// timeouts alone, a node would consider the peer dead, and resend the row. Two signals distinguish
// a slow link from a dead one:
//
//  - A ClockReply never overtakes an earlier reply. So once the peer has replied to a ClockQuery
//    that was sent after a request, the request's reply isn't still in transit. While the link is
//    up, AwaitedReply waits for such evidence before it asks for a retry.
//  - The driver reports when bytes of an incomplete message arrive. They count as a sign of life,
//    which a follower also reports to its leader (on_receiving in handlers/links.cc).
//
// Neither signal counts as a vote or a confirmation. Safety doesn't depend on them.
#pragma once

#include <cstdint>

#include "lockcore/base/limits.h"
#include "lockcore/base/time.h"
#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/members/peer.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

// How long a link may be silent after a sign of life. A saturated link delivers in bursts, and
// stalls while TCP retransmits a lost packet.
inline base::Duration slow_link_patience(const Options& options) {
  return options.election * base::kSlowLinkElections;
}

// Tracks an outstanding reply, and decides whether it is lost or only slow.
class AwaitedReply {
 public:
  AwaitedReply() = default;  // awaits nothing
  // `heartbeats` is the number of heartbeat intervals within which a fast link delivers the reply.
  AwaitedReply(base::Instant now, base::Duration heartbeat, int64_t heartbeats)
      : heartbeat_(heartbeat), due_(now + heartbeat * heartbeats), check_at_(due_) {}

  bool is_awaited() const { return due_ != base::kNever; }
  base::Instant next_tick() const { return check_at_; }
  // Returns true if the request or the reply was lost, so that the caller should retry. Call it at
  // every tick while the reply is missing. `from` is nullptr if the node is no longer a peer.
  bool is_lost(const Peer* from, base::Instant now, Effects& fx);
  // The reply to a later request has arrived.
  void on_overtaken(base::Instant now);

 private:
  base::Duration heartbeat_;
  base::Instant due_ = base::kNever;
  base::Instant check_at_ = base::kNever;
  bool is_overtaken_ = false;
};

}  // namespace holdfast::paxos
