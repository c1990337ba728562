#include "lockcore/paxos/consensus/stall_watch.h"

#include <algorithm>

#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

namespace {

// The leader resigns only for voters that write this many times faster than its stalled write. An
// election's three writes then take at most about a tenth as long as the stall has lasted.
constexpr int64_t kTimesFaster = 32;
// If the leader hasn't heard a voter for this many election timeouts, but a follower still hears
// that voter, it is assumed to be running, and cut off only from the leader.
constexpr int64_t kOutOfReachElections = 2 * kHeardElections;

}  // namespace

void StallWatch::on_sent(base::NodeId voter, base::Instant now) {
  last_sent_at_ = now;
  Timing& timing = timings_[voter];
  if (timing.awaited) return;
  timing.awaited = proposer_.proposed_upto();
  timing.awaited_since = now;
}

void StallWatch::on_vote(const Peer& from, base::Instant now) {
  Timing& timing = timings_[from.id];
  if (!timing.awaited || from.accepted < timing.awaited) return;
  timing = {.asked_at = timing.awaited_since, .took = now - timing.awaited_since};
}

bool StallWatch::is_much_faster(const Peer& voter, base::Instant now) const {
  const auto found = timings_.find(voter.id);
  if (found == timings_.end() || found->second.asked_at == base::kNever) return false;
  const Timing& timing = found->second;
  // A leader that can't make a test write must rely on the votes for its last proposal.
  const bool can_test = proposer_.can_propose() && log_.applied() >= proposer_.new_leader_slot() &&
                        !HF_MUTANT(votes_before_stall_count);
  const bool is_recent = timing.asked_at >= gate_.hangs_at() ||
                         (!can_test && voter.accepted >= proposer_.proposed_upto());
  if (!is_recent) return false;
  if (HF_MUTANT(resigns_for_slow_voters)) return true;
  const base::Duration theirs =
      timing.awaited ? std::max(timing.took, now - timing.awaited_since) : timing.took;
  return now - *gate_.oldest() >= std::min(theirs * kTimesFaster, theirs + kLongestWrite);
}

// Returns a voter that satisfies `is_fit` and can reach a quorum of voters that do too, or nullptr.
// A voter that this leader can't reach is assumed to satisfy it, since its disk can't be tested.
template <class IsFit>
const Peer* StallWatch::find_with_quorum(base::Instant now, IsFit is_fit) const {
  const auto is_ready = [&](const Peer& peer) {
    return members_.is_voter(peer.id) && members_.presence(peer.id, now) == Presence::kVotes &&
           is_fit(peer);
  };
  const auto is_out_of_reach = [&](const Peer& peer) {
    const base::Instant since = peer.heard_at == base::kNever ? leads_since_ : peer.heard_at;
    return members_.is_voter(peer.id) && now - since >= election_ * kOutOfReachElections &&
           !HF_MUTANT(unreached_voters_ignored);
  };
  for (const Peer& candidate : members_.peers()) {
    if (!is_ready(candidate)) continue;
    const auto supporters = std::ranges::count_if(members_.peers(), [&](const Peer& peer) {
      if (candidate.hears.empty() || HF_MUTANT(successor_hears_all)) return is_ready(peer);
      return std::ranges::count(candidate.hears, peer.id) != 0 &&
             (is_ready(peer) || is_out_of_reach(peer));
    });
    if (static_cast<size_t>(supporters) >= members_.electorate().quorum()) return &candidate;
  }
  return nullptr;
}

bool StallWatch::wants_test_write(base::Instant now) const {
  if (!gate_.hangs(now) || proposer_.has_unsent() || HF_MUTANT(no_test_write)) return false;
  if (last_sent_at_ >= gate_.hangs_at() && now - last_sent_at_ < election_) return false;
  // A voter that is still writing needs no test write, which would only lengthen its queue.
  const auto is_idle = [this](const Peer& voter) {
    return std::max(voter.accepted, log_.chosen_upto()) >= proposer_.proposed_upto();
  };
  return find_with_quorum(now, is_idle) != nullptr;
}

const Peer* StallWatch::successor(base::Instant now) const {
  if (!gate_.hangs(now)) return nullptr;
  return find_with_quorum(now, [&](const Peer& voter) { return is_much_faster(voter, now); });
}

}  // namespace holdfast::paxos
