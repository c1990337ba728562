#include "lockcore/paxos/handlers/reconfigure.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "lockcore/base/mutant.h"
#include "lockcore/paxos/handlers/leading.h"
#include "lockcore/paxos/text.h"

namespace holdfast::paxos::reconfigure {

namespace {

// The last messages of the old ballot say that the change is chosen. In the next ballot the
// followers would have to fetch it (P5), and removed nodes hear nothing more. A removed node that
// misses these messages learns of the change when its next hello is refused.
void close_ballot(ReplicaState& s, Leader& leader, bool is_removed, Effects& fx) {
  // TakeOver goes first: a node that has applied the change no longer listens to a removed leader.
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
    if (s.members.find(id) != nullptr) continue;  // a stranger of a still newer configuration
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
  // A learner that has joined, or a node that lost its state.db, already knows a later one.
  base::Config next = base::config_in_force(s.members.config(), config);
  const bool led = s.roles.is(Role::kLeader);
  const base::Ballot ballot = s.roles.own_ballot();
  if (led && HF_MUTANT(same_ballot_goes_on)) {
    s.members.set_config(std::move(next));
    return s.roles.become_leader({}, s.now, fx);
  }
  if (led) close_ballot(s, *s.roles.leading(), next.find(s.members.self()) == nullptr, fx);
  // A ballot belongs to one configuration. A node that was asking to lead asks again at once.
  if (!s.roles.is(Role::kFollower)) {
    s.roles.step_down("the membership changed", s.now, fx);
    if (!led) s.timer.set_deadline(s.now);
  }
  if (next != s.members.config()) adopt(s, std::move(next), fx);
  // The leader hands over to itself. The next tick starts its new ballot.
  if (led && s.members.self_votes()) s.roles.grant_permit(ballot, s.now);
}

}  // namespace holdfast::paxos::reconfigure
