#include "lockcore/paxos/watch/space_watch.h"

#include <utility>

namespace holdfast::paxos {

namespace {

// Both constants are in election timeouts.
constexpr int64_t kTakeOverTime = 4;  // a successor that can take over has done so within this time
constexpr int64_t kFullLeaderRetry = 10;

}  // namespace

bool SpaceWatch::set_short(bool is_short, base::Instant now) {
  if (is_short_ == is_short) return false;
  is_short_ = is_short;
  short_since_ = hand_over_at_ = now;
  return is_short;
}

DiskSpace SpaceWatch::reported_by(base::NodeId peer) const {
  const auto report = peers_.find(peer);
  if (report == peers_.end()) return DiskSpace::kUnknown;
  return report->second.is_short ? DiskSpace::kShort : DiskSpace::kEnough;
}

void SpaceWatch::on_reply(base::NodeId from, bool is_short, base::Instant asked_at) {
  peers_[from] = {is_short, asked_at};
}

SpaceWatch::Census SpaceWatch::count_voters(const Membership& members, base::Instant now) const {
  Census census;
  for (const Peer& peer : members.peers()) {
    if (!members.is_voter(peer.id) || members.presence(peer.id, now) != Presence::kVotes) continue;
    const auto report = peers_.find(peer.id);
    const bool has_reported = report != peers_.end();
    if (has_reported && report->second.is_short) {
      census.without.push_back(peer.id);
    } else {
      ++census.with_room;
    }
    census.is_fresh &= has_reported && report->second.at >= short_since_;
  }
  return census;
}

DiskRoom SpaceWatch::room(const Membership& members, base::Instant now) const {
  Census others = count_voters(members, now);
  const size_t quorum = members.electorate().quorum();
  if (!is_short_) {
    if (others.with_room + (members.self_votes() ? 1 : 0) >= quorum) return {};
    return {std::move(others.without), false};
  }
  const bool may_hand_over = !others.is_fresh || others.with_room >= quorum;
  const bool is_early = now - short_since_ < election_ * kTakeOverTime;
  others.without.insert(others.without.begin(), members.self());
  return {std::move(others.without), may_hand_over && is_early};
}

bool SpaceWatch::asks_to_hand_over(const Membership& members, base::Instant now) {
  if (!is_short_ || now < hand_over_at_) return false;
  const Census others = count_voters(members, now);
  if (!others.is_fresh || others.with_room < members.electorate().quorum()) return false;
  hand_over_at_ = now + election_ * kFullLeaderRetry;
  return true;
}

bool SpaceWatch::is_unfit(base::NodeId peer) const {
  return is_short_ && reported_by(peer) == DiskSpace::kShort;
}

}  // namespace holdfast::paxos
