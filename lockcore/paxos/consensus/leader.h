// Leader: the state and logic that a node needs only while it leads. One object serves one ballot.
// Stepping down destroys it, so an abandoned ballot can never be resumed (P1).
//
// Proposer, ConfirmRounds, FanOut, StallWatch, WriteWatch, ReadIndexServer and Transfer make the
// decisions. Leader sends the resulting messages, and retransmits lost ones.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lockcore/paxos/consensus/acceptor.h"
#include "lockcore/paxos/consensus/confirm.h"
#include "lockcore/paxos/consensus/fan_out.h"
#include "lockcore/paxos/consensus/proposer.h"
#include "lockcore/paxos/consensus/read_index.h"
#include "lockcore/paxos/consensus/stall_watch.h"
#include "lockcore/paxos/consensus/transfer.h"
#include "lockcore/paxos/consensus/write_watch.h"
#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/log/log.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/members/slow_link.h"

namespace holdfast::paxos {

class Leader {
 public:
  // Leads in the ballot that `acceptor` has promised. `reported` is the result of phase 1.
  Leader(const Options& options, const Membership& members, const Acceptor& acceptor,
         const WriteGate& gate, Log& log, const EntriesBySlot& reported, base::Instant now);

  // -- proposals
  const Proposer& proposer() const { return proposer_; }
  bool can_propose() const { return !transfer_ && proposer_.can_propose(); }
  base::Slot propose(base::EntryKind kind, std::string value);
  // Returns how many empty batches to propose. P11: a voter that lost a row above all chosen slots
  // needs a value to be chosen there, so an idle leader fills the slots up to the end of the
  // longest log. L4: a test write fills one slot.
  uint64_t slots_to_fill(base::Instant now) const;
  const StallWatch& stalls() const { return stalls_; }
  bool has_stalled_disk(base::NodeId member, base::Instant now) const;  // a peer, or this node
  void on_accepted(Peer& from, const Accepted& message, base::Instant now);
  void on_written(base::Instant now);

  // -- confirm rounds (P8)
  const ConfirmRounds& rounds() const { return rounds_; }
  base::Confirm want_confirm() { return rounds_.want(); }
  void on_echo(base::NodeId from, base::Confirm echoed, base::Instant now);
  void on_read_index_query(base::NodeId from, const ReadIndexQuery& query);
  // The time at which this leader considers its quorum lost, unless a confirm round completes
  // first. It is never earlier than `patient_until`.
  base::Instant quorum_deadline(base::Instant patient_until) const;

  // -- transfer (P7)
  void start_transfer(const Peer& to, base::Instant now, Effects& fx);
  std::optional<base::NodeId> transfers_to() const;
  void check_transfer(base::Instant now, Effects& fx);  // abandons a transfer that timed out

  // -- links and time
  void on_peer_admitted(base::NodeId peer, base::Instant now, Effects& fx);
  void on_peer_lost(base::NodeId peer, base::Instant now, Effects& fx);
  // A large message to or from `peer` is making progress. Returns true if a quorum appears alive.
  bool on_slow_link(Peer& peer, base::Instant now) const;
  // Sends the followers the entries that they lack, and tells all peers how far the log is chosen.
  void announce_chosen(base::Instant now, Effects& fx);
  void on_tick(base::Instant now, Effects& fx);
  void finish_turn(base::Instant now, Effects& fx);
  base::Instant next_tick(base::Instant patient_until, base::Instant now) const;

  void check_invariants() const;

 private:
  // The leader's state for one of the other voters.
  struct Follower {
    base::NodeId id;
    size_t index = 0;      // in the electorate
    base::Slot sent_upto;  // in this ballot
    AwaitedReply votes;    // for the slots through awaited_upto
    base::Slot awaited_upto;
  };

  Follower* find_follower(base::NodeId id);
  VoterSet linked_followers() const;
  FanOut::Progress sent() const;
  void count_vote(base::Slot slot, size_t voter, base::Instant now);
  void await_votes(Follower& follower, base::Instant now);
  WriteWatch::Sample sample_disk(base::NodeId member) const;
  void watch_disks(base::Instant now);
  void give_up_transfer(std::string_view why, Effects& fx);

  void send_proposals(base::Instant now, Effects& fx);
  void send_round(base::Instant now, Effects& fx);
  void answer_reads(base::Instant now, Effects& fx);
  void resend_lost(base::Instant now, Effects& fx);
  void serve_deferred(base::Instant now, Effects& fx);
  void send_unsent(Follower& follower, base::Instant now, Effects& fx);
  void bring_up_to_date(base::NodeId peer, base::Instant now, Effects& fx);
  void send_entries(base::NodeId to, const std::vector<base::Entry>& entries, Effects& fx);
  void send_heartbeat(base::NodeId to, Effects& fx);

  const Options& options_;
  const Membership& members_;
  const Acceptor& acceptor_;
  const WriteGate& gate_;
  Log& log_;
  base::Ballot ballot_;
  Proposer proposer_;
  ConfirmRounds rounds_;
  FanOut fan_out_;
  StallWatch stalls_;
  WriteWatch writes_;
  ReadIndexServer reads_;
  std::optional<Transfer> transfer_;
  std::vector<Follower> followers_;
};

}  // namespace holdfast::paxos
