// Roles: every change of this node's role, and of the leader that it follows, happens here.
//
//   founding -> follower -> probing -> candidate -> leader
//                  |          |           ^
//                  +-- hand-over permit --+          step_down(): any later role -> follower
//
// Each role has its own state, which exists only while the node has that role: the answers to the
// probe, a Phase1, or a Leader. handlers/election.h decides when a role changes.
//
// One exception (P14): a leader that loses its quorum becomes dormant. It has the role of a probing
// node, but keeps its ballot and its Leader, and resumes if a quorum has promised nothing higher.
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

// A leader stays dormant for at most so many election timeouts.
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
  // The cell is founded. `soon`: the node doesn't wait a whole timeout before it probes.
  void start(bool soon, base::Instant now);
  void become_probing(base::Instant now);
  void become_candidate(base::Instant now, Effects& fx);
  void become_leader(const EntriesBySlot& reported, base::Instant now, Effects& fx);
  // Becomes a follower without a leader. A leader logs `why`.
  void step_down(std::string_view why, base::Instant now, Effects& fx);
  // A leader's message arrived, and its ballot is not below the promise.
  void follow(const Peer& leader, const base::Ballot& ballot, base::Instant now, Effects& fx);
  // A follower stops naming a leader that it no longer hears.
  void forget_leader(base::Instant now);
  void on_peer_lost(base::NodeId peer, base::Instant now);

  // -- the present role
  Role role() const { return role_; }
  bool is(Role role) const { return role_ == role; }
  // nullptr in every other role. A change of role invalidates the pointer.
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
  // True: the role, the leader or the shown ballot has changed since the last call.
  bool take_change();

  // -- the probe (P7)
  void add_supporter(size_t voter) { supporters_.add(voter); }
  bool has_support() const { return members_.electorate().is_quorum(supporters_); }
  // Only the last leader that this node followed may hand over. A deposed one would unseat a
  // working one.
  bool may_take_over_from(const base::Ballot& ballot) const;
  // The leader of `ballot` lets this node skip the probe. The permit ends when a higher ballot is
  // promised, or after an election timeout, when that leader resumes its work.
  void grant_permit(const base::Ballot& ballot, base::Instant now);
  bool has_permit(base::Instant now) const;
  void use_permit() { permit_ = {}; }

  // -- a short outage of the network (P14)
  // The leader becomes dormant, or steps down if its ballot is not worth keeping.
  void on_quorum_lost(base::Instant now, Effects& fx);
  bool is_dormant() const { return is(Role::kProbing) && leading_; }
  base::Instant dormant_until() const { return dormant_until_; }
  // Another node's probe has come. True: this dormant leader says no, because the network may be
  // back. It does so for one election timeout, since the other node may need its vote.
  bool declines_probe(base::Instant now);
  void resume(base::Instant now, Effects& fx);
  // The leader that this node followed last is silent, but may be dormant.
  bool may_leader_resume(base::Instant now) const;
  // A candidate that still writes its ballot withdraws it, to follow the leader of `ballot`.
  void withdraw_for(const base::Ballot& ballot, base::Instant now, Effects& fx);
  // The rival steps down when it hears that. If this candidate withdrew too, no node would lead.
  void on_rival_rejected() { earlier_promise_ = acceptor_.promised(); }
  // For the answer to a probe. A rival should outbid a ballot that is still being written, but the
  // dormant leader need not give up for it.
  const base::Ballot& promise_shown_to(const base::Ballot& asker) const {
    return asker == last_followed_ ? binding_promise() : acceptor_.promised();
  }

  void check_invariants() const;

 private:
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
  base::Confirm confirmed_at_loss_;  // the last round before this leader became dormant
  base::Instant followed_at_;
  base::Ballot permit_;
  base::Instant permit_until_;
  std::tuple<Role, base::NodeId, base::Ballot> reported_{Role::kFounding, {}, {}};
};

}  // namespace holdfast::paxos
