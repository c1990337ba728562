// Membership: the current configuration, its voters, and a Peer for each other node (P9).
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "lockcore/base/config.h"
#include "lockcore/paxos/log/log.h"
#include "lockcore/paxos/log/write_gate.h"
#include "lockcore/paxos/members/peer.h"
#include "lockcore/paxos/options.h"
#include "lockcore/paxos/quorum.h"
#include "lockcore/paxos/status.h"

namespace holdfast::paxos {

class Membership {
 public:
  // state.db holds the slots through `recorded`. `recorded_config` is the configuration after them.
  Membership(const Options& options, const base::RecoveredLog& recovered, base::Slot recorded,
             const base::Config& recorded_config);

  // -- the configuration
  base::NodeId self() const { return self_; }
  const base::Config& config() const { return config_; }  // version 0: the node knows no cell yet
  const Electorate& electorate() const { return electorate_; }
  bool is_voter(base::NodeId node) const { return electorate_.is_voter(node); }
  bool self_votes() const { return is_voter(self_); }
  size_t own_index() const;  // in the electorate; this node must be a voter
  // The --cluster list, sorted by id. It names the peers until there is a configuration.
  const std::vector<base::Member>& listed() const { return listed_; }
  const std::string& listed_text() const { return listed_text_; }

  // Also rebuilds the peer list, which invalidates pointers and references to peers.
  void set_config(base::Config config);
  // The Reconfigure at `slot` has been applied, and the state machine is now at `version`.
  void on_applied(base::Slot slot, base::ConfigVersion version);
  // The slot of the last applied Reconfigure. Until one is applied, the recorded slot at startup.
  base::Slot changed_at() const { return changed_at_; }
  // P9: whether config() is the configuration of the first slot that isn't known to be chosen. This
  // is false while a chosen Reconfigure has yet to be applied.
  bool is_current(const Log& log) const;
  void store_config(WriteGate& gate);
  // Stores a changed configuration in log.db, but only once state.db has it, so that log.db's copy
  // is never the newer one.
  void store_recorded_config(base::Slot recorded, WriteGate& gate);
  // M2: whether the cell uses a feature level that this build doesn't know. If so, the process must
  // exit before it applies a command of that level.
  bool is_build_too_old() const;
  std::string too_old_text(base::FeatureLevel needed) const;
  std::string removed_text() const;

  // -- the peers: the members in id order, then the nodes of newer configurations
  std::span<Peer> peers() { return peers_; }
  std::span<const Peer> peers() const { return peers_; }
  Peer* find(base::NodeId id);
  const Peer* find(base::NodeId id) const;
  Peer& add_stranger(const Hello& hello);
  // The address at which the peer last responded to a connection from this node. For an initial
  // member it defaults to its bootstrap address. Empty: it has never responded (succession.h).
  std::string answered_at(base::NodeId peer) const;
  uint64_t peers_version() const { return peers_version_; }  // changes with the set of peers
  // Whether the leader can count on this peer's vote. A peer that responds may still be repairing
  // its data, and so not vote. If it became the second of two voters, no election could succeed.
  Presence presence(base::NodeId peer, base::Instant now) const;

 private:
  void distrust_new_addresses(const base::Config& before);

  base::NodeId self_;
  base::FeatureLevel level_;  // of this build
  base::Duration election_;
  std::vector<base::Member> listed_;
  std::string listed_text_;
  base::Config config_;
  Electorate electorate_;
  base::Slot changed_at_;
  // The state machine's version. It is below config_'s after a join, or if state.db was lost.
  base::ConfigVersion applied_version_;
  base::ConfigVersion stored_version_;  // in log.db, including pending writes
  std::vector<Peer> peers_;
  uint64_t peers_version_ = 0;
};

}  // namespace holdfast::paxos
