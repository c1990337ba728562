#include "daemon/services/peer_history.h"

#include <algorithm>
#include <utility>

#include "daemon/services/findings.h"

namespace holdfast::daemon {
namespace {

// A mark records when a slot was known to be chosen. The marks cover at least eight minutes.
constexpr auto kBetweenMarks = base::Duration::from_ms(500);
constexpr size_t kMaxMarks = 1000;

}  // namespace

void PeerHistory::on_linked(base::NodeId peer, uint64_t process_nonce, base::Instant now) {
  Peer& known = peers_.try_emplace(peer, Peer{now}).first->second;
  if (known.process_nonce != process_nonce) known = {now, process_nonce, known.has_joined};
  // Give the peer time to respond on its new link by restarting the silence timer. Do so only once
  // per silence, or a peer that keeps reconnecting without responding would never be reported.
  if (known.linked_at <= known.alive_at) known.linked_at = now;
}

void PeerHistory::on_refusal(base::NodeId peer, base::Instant now) {
  peers_.try_emplace(peer, Peer{now}).first->second.refused_at = now;
}

bool PeerHistory::is_refused(const paxos::Replica::PeerView& peer) const {
  const auto known = peers_.find(peer.node);
  return !peer.refusal.empty() && known != peers_.end() && known->second.refused_at > peer.alive_at;
}

void PeerHistory::complete(Facts& facts, base::Instant awake_since, base::Instant now) {
  if (marks_.empty() ||
      (facts.chosen > marks_.back().chosen && now - marks_.back().at >= kBetweenMarks)) {
    marks_.push_back({facts.chosen, now});
    if (marks_.size() > kMaxMarks) marks_.pop_front();
  }
  if (std::exchange(leads_in_, facts.leads_in) != facts.leads_in) leads_since_ = now;
  if (facts.applied < facts.chosen) facts.behind_for = behind_for(facts.applied, awake_since, now);
  // Forget former members, but not during bootstrap, when the member list is still empty. Without
  // its stored nonce, a peer's first reconnect would look like a restart, and hide its lag.
  std::erase_if(peers_, [&](const auto& peer) {
    return facts.is_founded && facts.config.find(peer.first) == nullptr;
  });
  for (LinkFacts& link : facts.links) complete_link(facts, link, awake_since, now);
}

void PeerHistory::complete_link(const Facts& facts, LinkFacts& link, base::Instant awake_since,
                                base::Instant now) {
  const paxos::Replica::PeerView& view = link.view;
  Peer& peer = peers_.try_emplace(link.member.id, Peer{now}).first->second;
  if (link.member.incarnation && !std::exchange(peer.has_joined, true)) peer.known_since = now;
  if (!facts.is_founded) peer.known_since = now;  // no queries are sent during bootstrap
  if (!is_refused(view)) link.view.refusal.clear();
  const base::Instant watched_since = std::max(peer.known_since, awake_since);
  peer.alive_at = view.alive_at;
  link.silent_for = now - std::max({peer.alive_at, peer.linked_at, watched_since});

  if (now - peer.down_at > kOutageWindow) peer.outages = 0;
  const bool was_down = std::exchange(peer.is_down, is_down(facts, link));
  if (peer.is_down && !was_down) ++peer.outages;
  if (peer.is_down) peer.down_at = now;
  link.outages = peer.outages;
  link.up_for = now - peer.down_at;

  // Only the leader knows the other nodes' progress.
  if (!facts.leads_in || !peer.has_joined) return;
  const base::Instant led_since = std::max(watched_since, leads_since_);
  link.behind_for = behind_for(view.applied, led_since, now);
}

base::Duration PeerHistory::behind_for(base::Slot reached, base::Instant since,
                                       base::Instant now) const {
  const auto missed = std::ranges::upper_bound(marks_, reached, {}, &Mark::chosen);
  return missed == marks_.end() ? base::Duration{} : now - std::max(missed->at, since);
}

}  // namespace holdfast::daemon
