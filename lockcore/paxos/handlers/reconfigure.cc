#include "lockcore/paxos/handlers/reconfigure.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "lockcore/base/mutant.h"
#include "lockcore/paxos/handlers/leading.h"
#include "lockcore/paxos/text.h"

namespace holdfast::paxos::reconfigure {

namespace {

// Before the old ballot ends, tells all peers that the change is chosen. If that waited for the
// next ballot, the followers would have to fetch the entry (P5), and removed nodes wouldn't be told
// at all. A removed node that misses this message finds out when its next hello is refused.
void close_ballot(ReplicaState& s, Leader& leader, bool is_removed, Effects& fx) {
  // TakeOver goes first, because a node that has applied the change ignores a removed leader.
  if (const Peer* successor = is_removed ? leading::successors(s).best() : nullptr) {
    fx.send(successor->id, TakeOver{s.roles.own_ballot(), s.log.chosen_upto()});
  }
  leader.announce_chosen(s.now, fx);
}

void adopt(ReplicaState& s, base::Config next, Effects& fx) {
  std::vector<base::NodeId> outsiders;
  for (const Peer& peer : s.members.peers()) {
    if (next.find(peer.id) == nullptr) outsiders.push_back(peer.id);
  }
  s.members.set_config(std::move(next));
  for (const base::NodeId id : outsiders) {
    s.catch_up.on_peer_lost(id);
    s.fetch_server.on_peer_lost(id);
    s.roles.on_peer_lost(id, s.now);
    if (s.members.find(id) != nullptr) continue;  // still a peer, from an even newer configuration
    s.clocks.forget(id);
    s.wall_clocks.forget(id);
    s.space.forget(id);
  }
  const base::Config& config = s.members.config();
  fx.info(fmt::format("configuration {}: {}", config.version.value, membership_text(config)));
  if (config.find(s.members.self()) == nullptr) fx.warn(s.members.removed_text());
  if (s.members.is_build_too_old()) s.fail(s.members.too_old_text(config.level), fx);
}

}  // namespace

void on_applied(ReplicaState& s, base::Slot slot, const base::Config& config, Effects& fx) {
  s.members.on_applied(slot, config.version);
  // A new learner, or a node that lost its state.db, may already know a later configuration.
  base::Config next = base::config_in_force(s.members.config(), config);
  const bool led = s.roles.is(Role::kLeader);
  const base::Ballot ballot = s.roles.own_ballot();
  if (led && HF_MUTANT(same_ballot_goes_on)) {
    s.members.set_config(std::move(next));
    return s.roles.become_leader({}, s.now, fx);
  }
  if (led) close_ballot(s, *s.roles.leading(), next.find(s.members.self()) == nullptr, fx);
  // A ballot belongs to one configuration. A candidate or probing node retries immediately.
  if (!s.roles.is(Role::kFollower)) {
    s.roles.step_down("the membership changed", s.now, fx);
    if (!led) s.timer.set_deadline(s.now);
  }
  if (next != s.members.config()) adopt(s, std::move(next), fx);
  // The former leader permits itself to skip the probe, so the next tick starts its new ballot.
  if (led && s.members.self_votes()) s.roles.grant_permit(ballot, s.now);
}

}  // namespace holdfast::paxos::reconfigure
