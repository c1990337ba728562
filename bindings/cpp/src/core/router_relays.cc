// Router: choosing a relay, a node that forwards calls to a node that the client can't reach.
#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>

#include "bindings/cpp/src/core/router.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

void Router::on_needs_relay(ConnectionId connection, bool only_local, base::Instant now,
                            Effects& fx) {
  resume_attempt(connection);
  const std::optional<uint32_t> target = node_of(connection);
  if (!target || nodes_[*target].state != Node::State::kConnecting) return;
  nodes_[*target].relaying.only_local = only_local;
  ask_relay(*target, now, fx);
}

// G11: the fault that cuts the client off from the leader may cut off a follower too. So relays
// that have failed rank last, and those that name the target as the leader rank first. Ties go to
// the relay that responded most recently, which is the least likely to be paused.
uint32_t Router::choose_relay(uint32_t target) const {
  const Node::Relaying& relaying = nodes_[target].relaying;
  // Wait until the target is named as leader, or many clients would make relays dial a dead node.
  const bool is_dialled = !relaying.only_local && !nodes_[target].is_detour;
  if (is_dialled && relaying.waits_for_naming && !is_named(target)) return kNoNode;
  const std::vector<uint32_t>& failed = nodes_[target].failed_relays;
  const auto rank = [&](uint32_t index) {
    const Node& node = nodes_[index];
    const auto failures_ago = std::find(failed.rbegin(), failed.rend(), index) - failed.rbegin();
    return std::tuple(failures_ago, node.names == target, node.cell.has_leader,
                      node.patience.heard_at());
  };
  uint32_t best = kNoNode;
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    const Node& node = nodes_[i];
    if (node.state != Node::State::kUp || !node.is_trusted) continue;
    if (node.relaying.route != Route::kDirect) continue;
    if (relaying.only_local && !node.address.starts_with("unix:")) continue;
    if (HF_MUTANT(detour_sticks)) return i;
    if (std::ranges::count(relaying.asked, i) > 0) continue;
    if (best == kNoNode || rank(i) > rank(best)) best = i;
  }
  return best;
}

void Router::ask_relay(uint32_t target, base::Instant now, Effects& fx) {
  Node& node = nodes_[target];
  const uint32_t relay = choose_relay(target);
  fx.relays.push_back({node.connection, relay != kNoNode ? nodes_[relay].connection : 0});
  node.relaying.next_at = now;
  if (relay == kNoNode) return;
  node.relaying.asked.push_back(relay);
  node.relaying.next_at = now + kPatience + nodes_[relay].patience.round_trip();
}

void Router::allow_relay(uint32_t target, base::Instant now, Effects& fx) {
  Node& node = nodes_[target];
  if (!std::exchange(node.relaying.waits_for_naming, false)) return;
  const bool lacks_one = node.relaying.next_at != base::kNever && node.relaying.asked.empty();
  if (node.state == Node::State::kConnecting && lacks_one) ask_relay(target, now, fx);
}

// When to ask another relay in parallel. A follower that was just partitioned still names the
// leader but can't relay to it, and a lease could expire before that attempt times out.
base::Instant Router::next_relay_at(uint32_t target) const {
  const bool is_useful = is_named(target) && choose_relay(target) != kNoNode;
  return is_useful ? nodes_[target].relaying.next_at : base::kNever;
}

// G11: a leader may seem unresponsive because its relay is dead. A long poll wouldn't reveal that
// for kNewsWaitMs, so the search begins by pinging the relays.
//
// A relay older than 0.6.0 isn't pinged, because an unanswered ping causes an earlier reconnect.
// Such a relay then closes the old connection, and drops late responses that could save a lease.
void Router::ping_relays(base::Instant now) {
  if (HF_MUTANT(relay_not_pinged)) return;
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    const auto is_relayed = [i](const Node& node) { return node.may_be_relayed_by(i); };
    if (std::ranges::any_of(nodes_, is_relayed)) nodes_[i].ping_at = now;
  }
}

// G11: closes the connections relayed by the unresponsive leader, which may have been a follower
// when they were opened. If its host has died, their long polls would never report a new leader.
// They carry no renewals, so closing them discards no late response that could save a lease.
void Router::close_relayed_by_doubted(base::Instant now, Effects& fx) {
  if (HF_MUTANT(search_through_dead_leader)) return;
  for (uint32_t i = 0; i < nodes_.size(); ++i) {
    Node& node = nodes_[i];
    if (!node.may_be_relayed_by(doubted_)) continue;
    std::erase_if(questions_, [i](const Question& question) { return question.node == i; });
    fx.closes.push_back(node.connection);
    fail(node, "the node that relays to it does not respond", now);
  }
}

void Router::note_failed_relays(Node& target) {
  for (const uint32_t relay : target.relaying.asked) {
    std::erase(target.failed_relays, relay);
    target.failed_relays.push_back(relay);
  }
  target.relaying = {};
}

}  // namespace holdfast::client
