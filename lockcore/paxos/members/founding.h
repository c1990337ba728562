// Founding: all voters of the --cluster list agree, once, to be a cell (P10).
//
// The voter with the lowest id is the proposer. It waits until every other voter has told this
// process that its disk is empty and that it has the same list. Then it proposes the first
// configuration: the cell's id, and the members with their incarnations and addresses.
//
//   kEmpty --FoundPropose--> kProposed --FoundAck from all, FoundCommit--> kFounded
//
// The proposal is durable on every voter before the first one is kFounded, and no node promises or
// accepts before it is. So a node that comes back with an empty disk never finds all the others
// empty too, unless all were wiped.
//
// A node with --join takes no part. It waits until a running cell has made it a learner.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/log/write_gate.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class Founding {
 public:
  Founding(const Options& options, const base::RecoveredLog& recovered, Membership& members,
           WriteGate& gate)
      : options_(options),
        members_(members),
        gate_(gate),
        incarnation_(recovered.incarnation),
        state_(recovered.founding) {}

  base::FoundingState state() const { return state_; }  // counting the writes under way
  bool is_proposer() const { return proposer() == members_.self(); }
  // Effects::found_above was set: the driver replaces this replica.
  bool must_restart() const { return must_restart_; }
  std::string list_for_hello() const;
  bool is_our_list(std::string_view list) const;
  std::string waiting_for() const;  // in words, for the operator

  void on_peer_admitted(const Peer& peer, base::Instant now, Effects& fx);
  void on_propose(base::NodeId from, const FoundPropose& message, base::Instant now, Effects& fx);
  void on_ack(base::NodeId from, const FoundAck& message);
  void on_commit(const FoundCommit& message);
  // A peer sent a message that only a founded member sends.
  void on_founded_peer();
  // A running cell has made this empty node a learner, or names it as removed. Returns a reason if
  // the process must end.
  std::optional<std::string> on_joined(const base::Config& config, Effects& fx);
  // True: the node is a founded member now, durably.
  bool on_written(base::Instant now, Effects& fx);
  void on_tick(base::Instant now, Effects& fx);
  void finish_turn(base::Instant now, Effects& fx);
  base::Instant next_tick() const;

 private:
  base::NodeId proposer() const;
  bool is_ready(const Peer& peer) const;
  base::Revision last_revision() const;
  const Peer* find_older_build() const;
  void propose_if_ready(base::Instant now, Effects& fx);
  bool is_acceptable(const FoundPropose& proposal) const;
  void store_proposal(FoundPropose proposal, Effects& fx);
  bool collects_acks() const;
  void send_proposal(const Peer& peer, Effects& fx) const;
  void found_if_all_acked();
  void become_founded();

  const Options& options_;
  Membership& members_;
  WriteGate& gate_;
  base::Incarnation incarnation_;
  base::FoundingState state_;
  base::WriteId proposal_write_;  // 0: this process hasn't written it
  base::WriteId founded_write_;   // the same for kFounded
  std::set<base::NodeId> acked_;  // the proposer's: the voters that have stored the proposal
  base::Instant resend_at_;
  bool must_restart_ = false;
};

}  // namespace holdfast::paxos
