#include "lockcore/paxos/handlers/leading.h"

#include <fmt/format.h>

#include <algorithm>

#include "lockcore/base/mutant.h"

namespace holdfast::paxos::leading {

void on_heartbeat_reply(ReplicaState& s, Peer& from, const HeartbeatReply& message) {
  Leader* leader = s.roles.leading();
  if (leader == nullptr || message.ballot != s.roles.own_ballot()) return;
  from.heard_at = s.now;
  from.chosen = std::max(from.chosen, message.chosen_upto);
  from.applied = message.applied;
  from.recorded = message.recorded;
  from.mends = message.mends;
  from.last_write = message.last_write;
  if (message.is_receiving && leader->on_slow_link(from, s.now)) {
    s.timer.on_slow_link(s.now + slow_link_patience(s.options));
  }
  // Fetch the slots that only the follower knows to be chosen. Phase 1 may have missed that they
  // are, and the follower may ignore Accepts for them, so the leader might never get a quorum.
  s.catch_up.on_chosen_elsewhere(from.id, message.chosen_upto, s.log.chosen_upto(), s.now);
  leader->on_echo(from.id, message.confirm, s.now);
}

void on_tick(ReplicaState& s, Effects& fx) {
  Leader* leader = s.roles.leading();
  if (leader == nullptr) return;
  if (s.now >= leader->quorum_deadline(s.timer.patient_until()) &&
      !HF_MUTANT(leads_without_quorum)) {
    return s.roles.on_quorum_lost(s.now, fx);
  }
  if (HF_MUTANT(shared_stall_deposes) && s.disk_stalled()) return s.roles.step_down("", s.now, fx);
  if (const Peer* successor = leader->stalls().successor(s.now)) {
    // L4: skip the orderly transfer, which would wait for proposals that may need the stalled disk.
    fx.send(successor->id, TakeOver{s.roles.own_ballot(), s.log.chosen_upto()});
    return s.roles.step_down(
        "its disk has not finished a write in time, and a majority writes faster", s.now, fx);
  }
  leader->on_tick(s.now, fx);
}

Successors successors(const ReplicaState& s) {
  return {s.members, s.clocks, s.space, s.log.chosen_upto(), s.now};
}

std::optional<base::Error> hand_over(ReplicaState& s, base::NodeId to, Effects& fx) {
  Leader* leader = s.roles.leading();
  if (leader == nullptr)
    return base::Error{base::ErrorCode::kNotLeader, "this node is not the leader"};
  if (const std::optional<base::NodeId> other = leader->transfers_to()) {
    return base::Error{base::ErrorCode::kConflict,
                       fmt::format("node {} is already handing over leadership to node {}",
                                   s.members.self().value, other->value)};
  }
  const Successors candidates = successors(s);
  if (const Peer* best = to ? nullptr : candidates.best()) to = best->id;
  if (std::optional<base::Error> why_not = candidates.check(to)) return why_not;
  leader->start_transfer(*s.members.find(to), s.now, fx);
  return std::nullopt;
}

// If no voter can take over, this node remains the leader, and retries the handover later.
void tend_transfer(ReplicaState& s, Effects& fx) {
  Leader* leader = s.roles.leading();
  if (leader == nullptr) return;
  if (!leader->transfers_to() && s.clocks.asks_to_hand_over(s.now)) hand_over(s, {}, fx);
  if (!leader->transfers_to() && s.space.asks_to_hand_over(s.members, s.now)) hand_over(s, {}, fx);
  leader->check_transfer(s.now, fx);
}

}  // namespace holdfast::paxos::leading
