// Oracle over applied states: no conflicting holds, tokens only grow, nobody is overtaken, equal
// slots have equal states, and what is found on a disk is what was recorded. It looks at rows, not
// at the code that made them.
//
// After every turn it looks at what costs little: the meta row, which has a digest of all events
// and the revision that all of them made, and the locks that the chosen commands changed. At a
// share of the slots, drawn from the seed and the same for all nodes, around faults, and at the end
// it looks at all of it: whatever is wrong and stays wrong is found there.
#pragma once

#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "lockcore/locks/lock_table.h"
#include "tests/sim/checkers/model_checker.h"
#include "tests/sim/options.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class StateChecker {
 public:
  StateChecker(World& world, ModelChecker& model, const Options& options)
      : world_(world), model_(model), options_(options), draws_(world.stream("looks").next()) {}
  // The cell begins with this state.
  void begin_with(base::StateRows rows);
  // A node that had applied everything through `before` has now, through table.meta().applied.
  void on_applied(base::NodeId node, base::Slot before, const locks::LockTable& table);
  // Is this one of the slots after which whole states are compared?
  bool is_drawn(base::Slot slot) const;
  void look_at_all(base::NodeId node, const locks::LockTable& table);
  // This is what a node has found on its disk, by key. It is compared with what a table holds that
  // was led there from the first slot on, without any disk.
  void on_recovered(base::NodeId node, const base::StateRows& rows);

 private:
  void check_hold_counts(base::NodeId node, const locks::LockTable& table,
                         const base::StateRows& rows);
  void check_answers(base::NodeId node, const base::StateRows& rows);
  void check_pages(base::NodeId node, const locks::LockTable& table, const base::StateRows& rows);
  // A lock as it was looked at last, on whichever node was ahead of the others.
  struct Seen {
    std::vector<base::Token> holds;
    std::vector<std::pair<base::LeaseId, base::HolderId>> queue;  // in its order
    base::Token newest_exclusive;
  };

  // False: it isn't what other nodes have at this slot.
  bool compare_meta(base::NodeId node, const base::MetaRow& meta);
  void compare_digest(base::NodeId node, const base::StateRows& rows);
  void check_digest(const base::StateRows& rows);
  uint64_t digest_at(base::Slot slot);
  void lead_to(base::Slot slot);  // reference_
  void reset_reference();
  std::string differences(const base::StateRows& rows);
  void check_holds(base::NodeId node, const locks::LockTable& table, const locks::LockInfo& lock);
  // 2.1: holds of a lock go together by their modes; of a semaphore, by its capacity.
  void check_conflicts(base::NodeId node, const locks::LockTable& table,
                       const locks::LockInfo& lock);
  void check_permit_numbers(const locks::LockInfo& lock);
  // 2.2: a later grant has the greater token.
  void check_token(const locks::LockInfo& lock, const locks::HolderInfo& hold, Seen& seen);
  // 2.6: no hold that is new came before a waiter that conflicts with it and asked earlier.
  void check_order(const locks::LockInfo& lock, const locks::HolderInfo& hold, const Seen& seen);
  void check_cell_time(const base::MetaRow& meta);

  World& world_;
  ModelChecker& model_;
  const Options& options_;
  const uint64_t draws_;
  std::vector<base::MetaRow> metas_;  // by slot; without a slot: nobody was seen there
  std::map<base::Slot, uint64_t> digests_;
  uint64_t check_digest_from_ = 50;  // a slot
  base::StateRows first_;            // what the cell began with; without a slot: with nothing
  locks::LockTable reference_;       // of a node without a disk
  std::unordered_map<std::string, Seen> seen_;
  base::Slot newest_;                 // that any node was seen at
  uint64_t newest_cell_time_ms_ = 0;  // there
};

}  // namespace holdfast::sim
