#include "lockcore/paxos/consensus/transfer.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "lockcore/base/limits.h"
#include "lockcore/paxos/text.h"

namespace holdfast::paxos {

bool Transfer::is_time_to_send(base::Instant now) {
  if (now < send_at_) return false;
  send_at_ = now + heartbeat_;
  return true;
}

// If send_at_ has passed, TakeOver is being held back until the proposals are chosen. The turn in
// which that happens sends it, so only the transfer's timeout needs a tick.
base::Instant Transfer::next_tick(base::Instant now) const {
  return send_at_ > now ? std::min(send_at_, until_) : until_;
}

uint64_t Successors::lag_of(const Peer& peer) const {
  return chosen_upto.value - std::min(chosen_upto, std::max(peer.accepted, peer.chosen)).value;
}

const Peer* Successors::best() const {
  const Peer* found = nullptr;
  for (const Peer& peer : members.peers()) {
    if (!members.is_voter(peer.id) || members.presence(peer.id, now) != Presence::kVotes) continue;
    if (clocks.is_unfit(peer.id) || space.is_unfit(peer.id)) continue;
    // Break ties by accepted slot: a voter with a slow disk knows what is chosen, but votes late.
    if (found == nullptr ||
        std::pair(lag_of(peer), found->accepted) < std::pair(lag_of(*found), peer.accepted)) {
      found = &peer;
    }
  }
  return found;
}

std::optional<base::Error> Successors::check(base::NodeId to) const {
  const uint64_t self = members.self().value;
  const auto invalid = [to](const std::string& why) {
    return base::Error{base::ErrorCode::kInvalidArgument, fmt::format("node {} {}", to.value, why)};
  };
  const auto conflict = [](std::string why) {
    return base::Error{base::ErrorCode::kConflict, std::move(why)};
  };
  if (!to) {
    return conflict(members.electorate().voters() == 1
                        ? fmt::format("node {} is the only voter", self)
                        : fmt::format("no other voter is responding to node {}", self));
  }
  if (to == members.self()) return invalid("is already the leader");
  const Peer* peer = members.find(to);
  if (peer == nullptr) {
    return invalid("is not a member of the cell, which is " +
                   cluster_text(members.config().members));
  }
  if (!members.is_voter(to)) {
    return invalid("is a learner, and only a voter can lead: run `lockctl member promote` first");
  }
  const Presence presence = members.presence(to, now);
  if (presence == Presence::kMends) {
    return conflict(fmt::format(
        "node {} can't vote while it mends damage (repairs its corrupt data)", to.value));
  }
  if (presence == Presence::kSilent) {
    return conflict(fmt::format(
        "node {} does not answer node {}, the leader, so it can't take over", to.value, self));
  }
  if (clocks.is_unfit(to)) {
    return conflict(
        fmt::format("node {} can't lead: its clock doesn't run as the other nodes' do", to.value));
  }
  if (const uint64_t lag = lag_of(*peer); lag > base::kMaxPromotionLag) {
    return conflict(
        fmt::format("node {} is {} log entries behind; it can lead once it is within {}", to.value,
                    lag, base::kMaxPromotionLag));
  }
  return std::nullopt;
}

}  // namespace holdfast::paxos
