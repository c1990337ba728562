// Links on which one message takes longer than an election timeout.
//
// A row of 512 KiB takes four seconds at 1 Mbit/s, and every heartbeat waits behind it. Timers
// alone would take the peer for dead, and send the row again. Two signs tell a slow link from a
// dead one:
//
//  - A link keeps its order. If the peer answers a small question that was sent after a request,
//    the answer to the request isn't stuck on the way. Only then is the request repeated. This is
//    the job of AwaitedReply.
//  - The driver reports the bytes of an incomplete message. They count as a sign of life, and a
//    follower passes that sign back to its leader (on_receiving in handlers/links.cc).
//
// Neither sign is a vote or confirms anything. Safety doesn't depend on them.
#pragma once

#include <cstdint>

#include "lockcore/base/limits.h"
#include "lockcore/base/time.h"
#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/members/peer.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

// How long a link may be silent after a sign of life. A full link delivers in bursts, and stands
// still while TCP repeats a lost packet.
inline base::Duration slow_link_patience(const Options& options) {
  return options.election * base::kSlowLinkElections;
}

// A reply that hasn't arrived yet.
class AwaitedReply {
 public:
  AwaitedReply() = default;  // awaits nothing
  // On a fast link the reply arrives within this many heartbeats.
  AwaitedReply(base::Instant now, base::Duration heartbeat, int64_t heartbeats)
      : heartbeat_(heartbeat), due_(now + heartbeat * heartbeats), check_at_(due_) {}

  bool is_awaited() const { return due_ != base::kNever; }
  base::Instant next_tick() const { return check_at_; }
  // True: the request or the reply was lost, so ask again. Call this at every tick while the reply
  // is missing. `from` is nullptr if the node is no longer a peer.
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
