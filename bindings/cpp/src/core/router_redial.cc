// Router: reconnecting to a node whose connection is overdue (patience.h) or has closed.
#include <algorithm>
#include <utility>

#include "bindings/cpp/src/core/router.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Instant;
using base::kNever;

Silence Router::silence(Silence::Of kind, Instant since) const {
  Silence silence{kind, since, needs_.by, needs_.leases_end};
  for (const Node& node : nodes_) {
    if (node.is_shown()) silence.farthest = std::max(silence.farthest, node.patience.round_trip());
  }
  return silence;
}

// G5: a node that others name as the leader is running, so a relayed dial to it may just be slow.
// Unlike other dials, it therefore gets more time after each timeout.
Silence::Of Router::kind_of_dial(uint32_t index) const {
  const Node& node = nodes_[index];
  const bool is_relayed = is_named(index) && !node.relaying.asked.empty();
  if (is_relayed && !HF_MUTANT(relayed_dial_stays_hasty)) return Silence::Of::kRelayedDial;
  return node.was_silent ? Silence::Of::kDialAfterSilence : Silence::Of::kDial;
}

Instant Router::overdue_at(uint32_t index) const {
  using Of = Silence::Of;
  const Node& node = nodes_[index];
  Silence silent = node.state == Node::State::kConnecting
                       ? silence(kind_of_dial(index), {})
                       : silence(is_named(index) ? Of::kLeader : Of::kOther, node.owes_since());
  if (needs_.has_lifeline) silent.leases_end = kNever;
  // A relay's connection carries the leader's uploads too.
  const Node* leader = presumed_node();
  if (leader != nullptr && (leader == &node || leader->may_be_relayed_by(index))) {
    silent.upload_bytes = needs_.upload_bytes;
  }
  silent.is_mid_answer = node.is_mid_answer;
  return node.patience.overdue_at(silent);
}

// A follower's overdue connection is kept too, because it may relay the connection to the leader.
void Router::on_overdue(uint32_t index, Instant now, Effects& fx) {
  Node& node = nodes_[index];
  const bool is_up = node.state == Node::State::kUp;
  if (is_up || kind_of_dial(index) == Silence::Of::kRelayedDial) node.patience.on_overdue(now);
  const bool may_keep = is_up && !HF_MUTANT(late_answer_thrown_away) &&
                        (index == doubted_ || !HF_MUTANT(late_relay_thrown_away));
  const bool is_kept = may_keep && kept_.try_emplace(index, node).second;
  (is_kept ? newly_kept_ : fx.closes).push_back(node.connection);
  close_attempts(index, fx);
  fail(node, is_up ? "does not answer" : "connecting timed out", now);
  fx.log(LogLevel::debug, "no connection to " + with_address(node.address, node.last_error));
  node.was_silent = true;
  node.was_mute = is_up;
}

Router::Kept::iterator Router::find_kept(ConnectionId connection) {
  return std::ranges::find(kept_, connection, [](auto& each) { return each.second.connection; });
}

void Router::on_heard(ConnectionId connection, Instant now, Effects& fx) {
  resume_attempt(connection);
  const auto kept = find_kept(connection);
  if (kept == kept_.end()) return;
  Node& node = nodes_[kept->first];
  if (node.connection != 0) fx.closes.push_back(node.connection);
  kept->second.keep = node.keep;
  node = std::move(kept->second);
  node.patience.on_heard(now);
  kept_.erase(kept);
}

void Router::close_kept(ConnectionId connection, Effects& fx) {
  const auto kept = find_kept(connection);
  if (kept == kept_.end()) return;
  fx.closes.push_back(connection);
  if (kept->first == doubted_) lose_leader();
  kept_.erase(kept);
}

void Router::close_replaced(Effects& fx) {
  for (auto next = kept_.begin(); next != kept_.end();) {
    const auto& [index, kept] = *next++;
    const Node& node = nodes_[index];
    // Keep the leader's old connection if a load balancer has routed the new one to another node.
    const bool is_replaced = node.is_shown() && (index != doubted_ || node.id == kept.id);
    if (is_replaced) close_kept(kept.connection, fx);
  }
  if (set_aside_.empty() && closed_connects_.empty()) return;
  for (uint32_t i = 0; i < configured_; ++i) {
    if (nodes_[i].is_shown() || leader() != 0) close_attempts(i, fx);
  }
}

// Reconnects to disconnected members while there is still a leader. Otherwise, when a restarted
// node wins an election, all clients would start TLS handshakes with it at the same moment.
void Router::dial_lost_members(Instant now, Effects& fx) {
  for (uint32_t i = 0; i < nodes_.size() && leader() != 0; ++i) {
    Node& node = nodes_[i];
    // Don't time out a TLS handshake: no call is waiting for it, and a new one would only add load.
    const bool is_unreached =
        node.state == Node::State::kConnecting && !node.patience.is_accepted();
    if (is_unreached && overdue_at(i) <= now) on_overdue(i, now, fx);
    if (node.state != Node::State::kBackingOff || now < node.failed_at + kLostMemberPause) continue;
    const bool is_member =
        cell_.lists(node.address) ||
        std::ranges::find(cell_.members, node.id, &Member::id) != cell_.members.end();
    if (!is_member || node.is_displaced || !node.stranger.empty() || node.refusal) continue;
    connect(i, now, fx);
    node.relaying.waits_for_naming = true;
  }
}

}  // namespace holdfast::client
