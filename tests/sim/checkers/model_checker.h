// Oracle: clients are told, and nodes hold, exactly what one machine would say and hold that
// carried out the chosen commands one after the other. So answers are linearizable, given once,
// first come first served, and waiters that may be served are.
//
// It decodes the chosen batches and carries them out on the simple model of the unit tests, which
// shares no code with the lock table. What the model held after a slot is kept as fingerprints, by
// lock; when one of them is not a node's, the model is led through all of it again, to tell.
#pragma once

#include <deque>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "lockcore/base/log_row.h"
#include "lockcore/base/state_rows.h"
#include "lockcore/locks/command.h"
#include "lockcore/locks/lock_table.h"
#include "lockcore/store/state_reader.h"
#include "tests/sim/checkers/fence_checker.h"
#include "tests/sim/checkers/restore_wait_checker.h"
#include "tests/sim/world.h"
#include "tests/unit/lockcore/locks/simple_model.h"

namespace holdfast::sim {

// Of the log, as other limits are not: what a node refuses because it has too much to do, another
// may do.
bool is_over_quota(const base::Error& error);

class ModelChecker {
 public:
  // Told of each command that is chosen and of each outcome, before anybody else can know of them.
  class Listener {
   public:
    virtual void on_command(const locks::Command& command) = 0;
    virtual void on_outcome(const base::AnswerKey& key, const std::string& outcome) = 0;

   protected:
    ~Listener() = default;
  };

  ModelChecker(World& world, FenceChecker& fence) : world_(world), fence_(fence) {}
  // The cell begins with this state, behind a slot.
  void begin_with(locks::SimpleModel model, base::Slot applied);
  // What is made by the chosen commands through a slot, and then by other ones.
  locks::SimpleModel model_after(base::Slot slot, const std::vector<base::Entry>& more) const;
  // Slots come in order.
  void on_chosen(const base::Entry& entry);
  // A node told a client this answer to its operation. The node had applied revision `seen`.
  void on_told(base::NodeId node, const base::AnswerKey& key, const base::Principal& by,
               base::Revision seen, const locks::Answer& answer);
  // A node's clock runs beyond ε: cell time follows no bound any more.
  void on_wild_clock() {
    wild_clocks_ = true;
    restore_wait_.on_wild_clock();
  }
  RestoreWaitChecker& restore_wait() { return restore_wait_; }

  // -- what a node holds after a slot -------------------------------------------------------------
  // A lock whose claims changed, and the fingerprint of those that are left.
  struct Changed {
    std::string lock;
    uint64_t claims = 0;
  };
  // Those that slots above `before`, through `slot`, changed; each as it was last. As long as
  // nobody asks again.
  const std::vector<const Changed*>& changed_between(base::Slot before, base::Slot slot);
  // The claims on one of them, and all else that costs little to compare: the revision; the keys,
  // if they changed.
  void check_lock(base::NodeId node, const locks::LockTable& table, const locks::LockInfo& lock,
                  const Changed& changed);
  void check_rest(base::NodeId node, base::Slot before, const locks::LockTable& table);
  // What it tells of the changes that nobody has told of yet: one event for each revision, in
  // order.
  void check_events(base::NodeId node, const locks::LockTable& table);
  // And all that it still knows.
  void check_all_events(base::NodeId node, const locks::LockTable& table) const;
  // What its record tells of all the changes that it doesn't say it has forgotten; and that it has
  // forgotten no more by this cell time than it had to.
  void check_history(base::NodeId node, const store::EventsPage& history, uint64_t cell_ms);
  // All of it.
  void check_whole(base::NodeId node, const base::StateRows& rows);

  bool knows(base::Slot slot) const { return slot.value <= chosen_.size(); }
  const base::Entry& chosen(base::Slot slot) const { return chosen_[slot.value - 1]; }

  void set_listener(Listener* listener) { listener_ = listener; }
  // As of the last chosen slot.
  const locks::SimpleModel& model() const { return model_; }
  // Their clients have cancelled their opens.
  const std::set<base::LeaseId>& cancelled_leases() const { return cancelled_leases_; }

 private:
  struct AtSlot {
    uint64_t revision = 0;
    uint64_t claims = 0;  // the sum over all locks
    uint64_t leases = 0;  // and lock-delays
    uint64_t keys = 0;
    bool keys_changed = false;
    std::vector<Changed> changed;
  };

  bool carry_out(base::Slot slot, const std::string& value);
  void note_outcome(const base::AnswerKey& key, std::string outcome);
  void note();
  void note_claims(AtSlot& now);
  const AtSlot* at(base::Slot slot) const;  // null: not known any more, or not yet
  // The last event that a node tells of; it has to tell of all above `after`.
  base::Revision events_told(base::NodeId node, const locks::LockTable& table,
                             base::Revision after) const;
  void check_pruning(base::NodeId node, const store::EventsPage& history,
                     uint64_t newest_gone_age_ms);
  void check_cell_time(uint64_t cell_time_ms);
  void note_grant(const std::string& outcome);
  void fail(base::NodeId node, const base::StateRows& rows);

  World& world_;
  FenceChecker& fence_;  // is told of grants
  RestoreWaitChecker restore_wait_{world_};
  locks::SimpleModel first_;
  locks::SimpleModel model_;
  Listener* listener_ = nullptr;
  // Cell time and true time of the first batch: cell time must not run ahead of true time.
  int64_t first_cell_ms_ = -1;
  int64_t first_true_ms_ = 0;
  bool wild_clocks_ = false;
  struct HashKey {
    size_t operator()(const base::AnswerKey& key) const {
      return std::hash<base::ClientId>()(key.client) * 31 + key.number;
    }
  };
  std::unordered_map<base::AnswerKey, std::vector<std::string>, HashKey> outcomes_;
  std::set<base::LeaseId> cancelled_leases_;
  std::vector<base::Entry> chosen_;  // by slot, from 1
  std::deque<AtSlot> slots_;         // the newest
  std::vector<locks::SimpleModel::Event> history_;
  std::vector<uint64_t> history_ms_;  // the cell time of each
  base::Revision told_of_;            // the newest event that a node has told of
  // Which claims there are as of the last slot, by the fingerprints of their locks' names; and the
  // next ones, while they are made.
  struct LockClaims {
    uint64_t lock = 0;
    uint64_t claims = 0;
    const std::string* name = nullptr;  // in names_
  };
  std::vector<LockClaims> claims_, next_claims_;
  std::unordered_map<uint64_t, std::string> names_;
  std::vector<const Changed*> found_;
};

}  // namespace holdfast::sim
