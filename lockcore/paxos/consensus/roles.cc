#include "lockcore/paxos/consensus/roles.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/ballot_text.h"
#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

void Roles::start(bool soon, base::Instant now) {
  HF_ASSERT(is(Role::kFounding));
  HF_ASSERT(gate_.facts().founding == base::FoundingState::kFounded);
  role_ = Role::kFollower;
  if (soon) {
    timer_.restart_soon(now);
  } else {
    timer_.restart(now);
  }
  // A single voter has no other leader to wait for.
  if (members_.electorate().voters() == 1 && members_.self_votes()) timer_.set_deadline(now);
}

void Roles::become_probing(base::Instant now) {
  HF_ASSERT(is(Role::kFollower) || is(Role::kProbing));
  role_ = Role::kProbing;
  own_ballot_ = {acceptor_.highest_round() + 1, members_.self()};
  leader_ballot_ = {};
  supporters_.clear();
  supporters_.add(members_.own_index());
  timer_.on_probe_sent(now);
}

// P1: the new ballot is above every ballot seen, and is durable before it is used. It is never used
// again, because after a restart the promise in log.db is at least this high.
void Roles::become_candidate(base::Instant now, Effects& fx) {
  HF_ASSERT(!leading_);
  const uint64_t step = HF_MUTANT(ballot_used_again) ? 0 : 1;
  // P14: only a candidate that won a probe may withdraw its ballot on hearing from the old leader.
  // In a handover, which skips the probe, the old leader's heartbeats are expected to continue.
  const bool may_withdraw = is(Role::kProbing) && has_support();
  role_ = Role::kCandidate;
  own_ballot_ = {acceptor_.highest_round() + step, members_.self()};
  leader_ballot_ = {};
  earlier_promise_ = may_withdraw ? acceptor_.promised() : own_ballot_;
  acceptor_.promise(own_ballot_);
  phase1_.emplace(options_, own_ballot_, log_.chosen_upto(), gate_.last());
  timer_.on_ballot_started(now);
  fx.info(fmt::format("began an election with ballot {}", base::ballot_text(own_ballot_)));
}

void Roles::become_leader(const EntriesBySlot& reported, base::Instant now, Effects& fx) {
  HF_ASSERT(acceptor_.promised() == own_ballot_);
  role_ = Role::kLeader;
  leader_ballot_ = own_ballot_;
  phase1_.reset();
  confirmed_at_loss_ = {};
  dormant_until_ = {};
  timer_.on_election_won(now);
  for (Peer& peer : members_.peers()) peer.heard_at = base::kNever;
  leading_.emplace(options_, members_, acceptor_, gate_, log_, reported, now);
  fx.info(fmt::format("became leader with ballot {}; proposing {} unfinished log entries again",
                      base::ballot_text(own_ballot_), leading_->proposer().reproposals_left()));
}

void Roles::step_down(std::string_view why, base::Instant now, Effects& fx) {
  HF_ASSERT(!is(Role::kFounding));
  if (is(Role::kLeader)) {
    fx.warn(fmt::format("stepped down as leader of ballot {}: {}", base::ballot_text(own_ballot_),
                        why));
  }
  become_follower(now);
}

void Roles::yield_to(const base::Ballot& higher, std::string_view why, base::Instant now,
                     Effects& fx) {
  if (!is(Role::kLeader) || leading_->transfers_to() != higher.node) return step_down(why, now, fx);
  fx.info(fmt::format("node {} is taking over as leader, with ballot {}", higher.node.value,
                      base::ballot_text(higher)));
  become_follower(now);
}

void Roles::become_follower(base::Instant now) {
  if (is(Role::kLeader)) followed_at_ = followed_at(now);
  if (!is(Role::kFollower)) timer_.restart(now);
  role_ = Role::kFollower;
  own_ballot_ = leader_ballot_ = {};
  phase1_.reset();
  leading_.reset();  // P1: the ballot is never resumed, and its queued proposals are never sent
}

void Roles::follow(const Peer& leader, const base::Ballot& ballot, base::Instant now, Effects& fx) {
  HF_ASSERT(ballot >= acceptor_.promised());
  if (ballot < leader_ballot_) return;  // a late message from an older leader; don't follow it
  if (ballot != leader_ballot_) {
    yield_to(ballot, fmt::format("saw the higher ballot {}", base::ballot_text(ballot)), now, fx);
    leader_ballot_ = ballot;
    last_followed_ = std::max(last_followed_, ballot);
    timer_.on_leader_found();
  }
  followed_at_ = now;
  timer_.on_heard(leader, now);
}

void Roles::forget_leader(base::Instant now) {
  leader_ballot_ = {};
  timer_.forget_leader();
  timer_.set_deadline(now + options_.election);
}

void Roles::on_peer_lost(base::NodeId peer, base::Instant now) {
  if (!is(Role::kFollower) || (timer_.heard_from() != peer && leader() != peer)) return;
  leader_ballot_ = {};
  timer_.on_leader_link_closed(now);
}

base::Ballot Roles::shown_ballot() const {
  if (has_own_ballot()) return own_ballot_;
  return leader() ? leader_ballot_ : acceptor_.promised();
}

base::Instant Roles::followed_at(base::Instant now) const {
  // An active leader knew every chosen slot at the time of its last confirmed round.
  const base::Slot new_leader = leading_ ? leading_->proposer().new_leader_slot() : base::Slot{};
  if (!new_leader || log_.applied() < new_leader) return followed_at_;
  return members_.electorate().voters() == 1 ? now : leading_->rounds().confirmed_at();
}

bool Roles::take_change() {
  const std::tuple present{role_, leader(), shown_ballot()};
  return std::exchange(reported_, present) != present;
}

// Accepts a handover from the last leader even if this node has missed some heartbeats, and so
// currently knows no leader. If it ignored the handover, that leader would wait, and propose
// nothing, for an election timeout.
bool Roles::may_take_over_from(const base::Ballot& ballot) const {
  if (leader() || HF_MUTANT(prober_ignores_handover)) return leader_ballot_ == ballot;
  return last_followed_ == ballot && acceptor_.promised() <= ballot;
}

void Roles::grant_permit(const base::Ballot& ballot, base::Instant now) {
  permit_ = ballot;
  permit_until_ = now + options_.election;
}

// The promise may be lower than the permit's ballot, if this node missed that ballot's election.
bool Roles::has_permit(base::Instant now) const {
  return permit_ && acceptor_.promised() <= permit_ && now < permit_until_;
}

void Roles::on_quorum_lost(base::Instant now, Effects& fx) {
  constexpr std::string_view kWhy = "no quorum answered for an election timeout";
  const base::Slot new_leader = leading_->proposer().new_leader_slot();
  const base::Confirm confirmed = leading_->rounds().confirmed();
  // Only a confirmed round renews the deadline. Otherwise, on a network that delivers only its
  // probes, this leader would resume and lose its quorum forever.
  if (confirmed > std::exchange(confirmed_at_loss_, confirmed)) {
    dormant_until_ = now + options_.election * kDormantElections;
  } else if (HF_MUTANT(second_blip_ends_ballot)) {
    dormant_until_ = now;
  }
  const bool may_resume = new_leader && log_.applied() >= new_leader && now < dormant_until_;
  if (!may_resume || leading_->transfers_to() || HF_MUTANT(blip_ends_ballot)) {
    return step_down(kWhy, now, fx);
  }
  fx.warn(
      fmt::format("stepped down as leader of ballot {}: {}", base::ballot_text(own_ballot_), kWhy));
  followed_at_ = followed_at(now);
  role_ = Role::kProbing;
  leader_ballot_ = {};
  supporters_.clear();
  supporters_.add(members_.own_index());
  declines_until_ = base::kNever;
  timer_.forget_leader();
  timer_.set_deadline(now);
}

bool Roles::declines_probe(base::Instant now) {
  if (!is_dormant()) return false;
  declines_until_ = std::min(declines_until_, now + options_.election);
  return now < declines_until_;
}

// To the other nodes, a resumed leader is one whose messages were lost for a while. Safety doesn't
// depend on the probe: renewals and reads still wait for a confirm round (P8).
void Roles::resume(base::Instant now, Effects& fx) {
  HF_ASSERT(is_dormant());
  HF_ASSERT(acceptor_.promised() == own_ballot_);
  role_ = Role::kLeader;
  leader_ballot_ = own_ballot_;
  timer_.on_resumed(now);
  leading_->on_written(now);
  fx.info(fmt::format("still the leader with ballot {}: a quorum is responding again",
                      base::ballot_text(own_ballot_)));
}

bool Roles::may_leader_resume(base::Instant now) const {
  const Peer* leader = members_.find(last_followed_.node);
  return leader != nullptr && leader->connected && acceptor_.promised() <= last_followed_ &&
         now - followed_at_ < options_.election * kDormantElections;
}

// The lowest promise to which this node could still withdraw (P14). Once it has sent a Prepare,
// other nodes may have promised its ballot, so the old leader can't resume anyway.
const base::Ballot& Roles::binding_promise() const {
  const bool may_withdraw =
      phase1_ && !phase1_->has_sent_prepares() && !HF_MUTANT(unwritten_ballot_deposes);
  return may_withdraw ? earlier_promise_ : acceptor_.promised();
}

void Roles::withdraw_for(const base::Ballot& ballot, base::Instant now, Effects& fx) {
  if (ballot >= acceptor_.promised() || ballot < binding_promise()) return;
  fx.info(fmt::format("abandoned the election with ballot {}: node {} is the leader",
                      base::ballot_text(own_ballot_), ballot.node.value));
  step_down("", now, fx);
  acceptor_.withdraw_to(earlier_promise_);
}

void Roles::check_invariants() const {
  HF_ASSERT(is(Role::kFounding) || is(Role::kFollower) || members_.self_votes());
  HF_ASSERT(phase1_.has_value() == is(Role::kCandidate));
  HF_ASSERT(leading_.has_value() == is(Role::kLeader) || is_dormant());
  if (is(Role::kFollower)) HF_ASSERT(!own_ballot_);
  if (has_own_ballot() || is_dormant()) {
    HF_ASSERT(acceptor_.promised() == own_ballot_);  // P1, P2: a higher promise ends the role
    HF_ASSERT(own_ballot_.node == members_.self());
  }
  if (phase1_) phase1_->check_invariants(gate_);
  if (leading_) {
    HF_ASSERT(leader_ballot_ == own_ballot_ || is_dormant());
    leading_->check_invariants();
  }
}

}  // namespace holdfast::paxos
