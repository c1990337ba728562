#include "lockcore/paxos/consensus/youth.h"

#include <algorithm>

#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

void Youth::on_leader_heard(base::NodeId leader) {
  leader_ = leader;
  has_heard_leader_ = true;
}

void Youth::on_election() {
  // Only the first candidate is preferred. If it fails, for example because it needs a snapshot, it
  // would otherwise run ahead of this node again and again.
  leader_ = {};
  // The cell had no leader when this node started, so the other nodes have probably just started
  // too. If all of them yielded, that would only delay the failover.
  if (!has_heard_leader_ && !HF_MUTANT(founders_yield)) until_ = {};
}

bool Youth::should_yield(const Membership& members, base::Instant now) const {
  if (!leader_ || now >= until_ || HF_MUTANT(young_node_runs_first)) return false;
  return std::ranges::any_of(members.peers(), [&](const Peer& peer) {
    const bool is_older = !peer.has_restarted || HF_MUTANT(yields_to_younger_node);
    return is_older && peer.id != leader_ && peer.connected && members.is_voter(peer.id);
  });
}

}  // namespace holdfast::paxos
