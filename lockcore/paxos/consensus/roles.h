// Roles: every change of this node's role, and of the leader that it follows, happens here.
//
//   founding -> follower -> probing -> candidate -> leader
//                  |          |           ^
//                  +-- hand-over permit --+          step_down(): any later role -> follower
//
// Each role has its own state, which exists only while the node has that role: the replies to the
// probe, a Phase1, or a Leader. handlers/election.h decides when the role changes.
//
// The one exception (P14) is a leader that loses its quorum and becomes *dormant*. Its role is
// probing, but it keeps its ballot and Leader, and resumes if a quorum has promised nothing higher.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>
#include <tuple>

#include "lockcore/paxos/consensus/acceptor.h"
#include "lockcore/paxos/consensus/election_timer.h"
#include "lockcore/paxos/consensus/leader.h"
#include "lockcore/paxos/consensus/phase1.h"
#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/status.h"

namespace holdfast::paxos {

// The longest time that a leader stays dormant, in election timeouts.
constexpr int64_t kDormantElections = 20;

class Roles {
 public:
  Roles(const Options& options, Membership& members, Acceptor& acceptor, const WriteGate& gate,
        Log& log, ElectionTimer& timer)
      : options_(options),
        members_(members),
        acceptor_(acceptor),
        gate_(gate),
        log_(log),
        timer_(timer) {}

  // -- the changes
  // Becomes a follower of a bootstrapped cell. With `soon`, it probes before a full timeout passes.
  void start(bool soon, base::Instant now);
  void become_probing(base::Instant now);
  void become_candidate(base::Instant now, Effects& fx);
  void become_leader(const EntriesBySlot& reported, base::Instant now, Effects& fx);
  // Becomes a follower without a leader. A leader logs `why`.
  void step_down(std::string_view why, base::Instant now, Effects& fx);
  // Steps down because of a higher ballot. That is no warning if it completes a transfer (P7).
  void yield_to(const base::Ballot& higher, std::string_view why, base::Instant now, Effects& fx);
  // Follows the sender of a leader's message. `ballot` must not be below this node's promise.
  void follow(const Peer& leader, const base::Ballot& ballot, base::Instant now, Effects& fx);
  // Clears the leader that this follower no longer hears from.
  void forget_leader(base::Instant now);
  void on_peer_lost(base::NodeId peer, base::Instant now);

  // -- the present role
  Role role() const { return role_; }
  bool is(Role role) const { return role_ == role; }
  // candidate() and leading() return nullptr in other roles. A role change invalidates the pointer.
  Phase1* candidate() { return phase1_ ? &*phase1_ : nullptr; }
  const Phase1* candidate() const { return phase1_ ? &*phase1_ : nullptr; }
  Leader* leading() { return is(Role::kLeader) ? &*leading_ : nullptr; }
  const Leader* leading() const { return is(Role::kLeader) ? &*leading_ : nullptr; }
  bool has_own_ballot() const { return is(Role::kCandidate) || is(Role::kLeader); }
  // 0 for a follower. While probing and not dormant, it is only a guess at the next ballot.
  const base::Ballot& own_ballot() const { return own_ballot_; }
  const base::Ballot& leader_ballot() const { return leader_ballot_; }  // 0: no leader is known
  base::NodeId leader() const { return leader_ballot_.node; }
  base::Ballot shown_ballot() const;                   // see Replica::ballot()
  base::Instant followed_at(base::Instant now) const;  // see Replica::followed_at()
  // Returns true if the role, the leader or the shown ballot has changed since the last call.
  bool take_change();

  // -- the probe (P7)
  void add_supporter(size_t voter) { supporters_.add(voter); }
  bool has_support() const { return members_.electorate().is_quorum(supporters_); }
  // Only the last leader that this node followed may hand over to it. A deposed leader's TakeOver
  // would otherwise unseat the current leader.
  bool may_take_over_from(const base::Ballot& ballot) const;
  // The leader of `ballot` permits this node to skip the probe. The permit expires when a higher
  // ballot is promised, or after an election timeout, by which time that leader has abandoned the
  // handover.
  void grant_permit(const base::Ballot& ballot, base::Instant now);
  bool has_permit(base::Instant now) const;
  void use_permit() { permit_ = {}; }

  // -- a short outage of the network (P14)
  // The leader becomes dormant, or steps down if its ballot is not worth keeping.
  void on_quorum_lost(base::Instant now, Effects& fx);
  bool is_dormant() const { return is(Role::kProbing) && leading_; }
  base::Instant dormant_until() const { return dormant_until_; }
  // Returns true if this node is a dormant leader and should say no to another node's probe,
  // because the network may have recovered and it can then resume. It says no for only one election
  // timeout, because the other node may need its vote.
  bool declines_probe(base::Instant now);
  void resume(base::Instant now, Effects& fx);
  // Whether the leader that this node last followed, although silent, may be dormant and resume.
  bool may_leader_resume(base::Instant now) const;
  // A candidate that is still writing its ballot withdraws it, to follow the leader of `ballot`.
  void withdraw_for(const base::Ballot& ballot, base::Instant now, Effects& fx);
  // Call this after rejecting another candidate's Prepare. That candidate will step down, so this
  // one must no longer withdraw its own ballot, or no node would lead.
  void on_rival_rejected() { earlier_promise_ = acceptor_.promised(); }
  // The promise to report in a ProbeReply. A ballot that this node is still writing is reported to
  // rival candidates, so that they pick a higher one. It is hidden from the dormant leader while it
  // can still be withdrawn, because that leader would step down on seeing it.
  const base::Ballot& promise_shown_to(const base::Ballot& asker) const {
    return asker == last_followed_ ? binding_promise() : acceptor_.promised();
  }

  void check_invariants() const;

 private:
  void become_follower(base::Instant now);

  const base::Ballot& binding_promise() const;

  const Options& options_;
  Membership& members_;
  Acceptor& acceptor_;
  const WriteGate& gate_;
  Log& log_;
  ElectionTimer& timer_;

  Role role_ = Role::kFounding;
  base::Ballot own_ballot_;
  base::Ballot leader_ballot_;
  base::Ballot last_followed_;     // the highest leader_ballot_ of another node so far
  VoterSet supporters_;            // kProbing: the voters that would promise
  std::optional<Phase1> phase1_;   // kCandidate
  std::optional<Leader> leading_;  // kLeader, or dormant
  base::Ballot earlier_promise_;   // kCandidate: the promise to which it may withdraw
  base::Instant dormant_until_, declines_until_;
  base::Confirm confirmed_at_loss_;  // the last confirmed round before this leader became dormant
  base::Instant followed_at_;
  base::Ballot permit_;
  base::Instant permit_until_;
  std::tuple<Role, base::NodeId, base::Ballot> reported_{Role::kFounding, {}, {}};
};

}  // namespace holdfast::paxos
