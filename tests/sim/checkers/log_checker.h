// Oracle over the logs: one value per slot and ballot, one chosen value per slot, for ever (P4),
// also while the membership changes (P9).
//
// It decides by itself what is chosen, from what is durable on the simulated disks: a value that a
// quorum of the slot's voters holds in one ballot, where the voters of a slot are what the chosen
// values below it say. It asks no node.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lockcore/base/config.h"
#include "lockcore/base/log_row.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

std::set<base::NodeId> voters_of(const base::Config& config);
// What a membership change makes of the cell; nullopt: it can't be read.
std::optional<base::Config> config_in(const base::Entry& change);

// Some of a run's nodes, which are few.
class NodeSet {
 public:
  void insert(base::NodeId node) { bits_ |= bit_of(node); }
  void clear() { bits_ = 0; }
  bool contains(base::NodeId node) const { return (bits_ & bit_of(node)) != 0; }

 private:
  static uint64_t bit_of(base::NodeId node) { return uint64_t{1} << node.value; }
  uint64_t bits_ = 0;
};

class LogChecker {
 public:
  // Told of every slot once it is chosen, in order.
  using OnChosen = std::function<void(const base::Entry&)>;
  LogChecker(World& world, uint32_t voters, base::FeatureLevel level, OnChosen on_chosen);
  // Instead of being founded by empty nodes, the cell begins with this membership behind a slot.
  void begin_with(const base::Config& config, base::Slot applied);
  // A node hands this entry to its writer.
  void on_written(base::NodeId node, const base::Entry& entry);
  // It is durable there.
  void on_durable(base::NodeId node, const base::Entry& entry);
  // It took the place of a row that the node lost to damage: it must be chosen (P11).
  void on_mended(base::NodeId node, const base::Entry& entry);
  // A node's state machine has gone on, through this slot: it must be chosen by now.
  void on_applied(base::NodeId node, base::Slot through);
  // The newest slot that any node has applied: readers may have seen what it did.
  base::Slot applied_anywhere() const { return applied_anywhere_; }
  // A node answers a linearizable read, or lets another answer it, from what is done through
  // `slot`; `then` was applied anywhere when the question came.
  void check_read(base::NodeId node, base::Slot slot, base::Slot then) const;

  // Its record holds what was done through this slot.
  void on_recorded(base::NodeId node, base::Slot through) { recorded_[node] = through; }
  // It ends, since it was removed. P9: the others must be able to go on without it, also if they
  // have yet to learn that they may.
  void on_left(base::NodeId node);

  // Who decides about this slot, as far as is known.
  const base::Config& config_of(base::Slot slot) const;
  const base::Config& config() const { return configs_.rbegin()->second; }
  // The one before the newest, if there was any.
  const base::Config& config_before() const {
    return configs_.size() > 1 ? std::next(configs_.rbegin())->second : config();
  }
  // Whether a membership change stands above `from`, through `through`.
  bool changes_between(base::Slot from, base::Slot through) const;

  // The cell has two voters, or had until its last change: they vote on lost rows (P11).
  bool is_pair() const { return config().voters() == 2 || config_before().voters() == 2; }

 private:
  struct Proposal {
    base::Entry entry;
    NodeSet durable_on;
  };
  using Proposals = std::vector<Proposal>;  // of one slot: one a ballot

  Proposal& proposal_of(const base::Entry& entry);
  bool is_decided(const Proposal& proposal) const;
  void choose_next();
  void check_second(const Proposal& proposal);
  void reconfigure(base::Slot slot, const std::string& value);

  World& world_;
  const OnChosen on_chosen_;
  std::vector<Proposals> proposals_;  // by slot
  std::vector<base::Entry> chosen_;   // by slot; all through contiguous_
  base::Slot contiguous_;
  std::map<base::Slot, base::Config> configs_;  // from this slot on; the first is founded
  std::map<base::NodeId, base::Slot> applied_, recorded_;  // as last told
  base::Slot applied_anywhere_;
  std::set<base::Slot> changes_;  // where a Reconfigure is chosen, with effect or not
};

// A majority of the voters of `config`.
bool is_quorum(const base::Config& config, const NodeSet& nodes);

}  // namespace holdfast::sim
