// A node's disk: what is durable, and what is on its way. The twin of store/ in memory; or, in some
// runs, the real store with the twin beside it: then the node gets what the store reads, and that
// must be what the twin says.
//
// Writes become durable in order, each whole or not at all, as SQLite's transactions do. A crash
// keeps a prefix of those under way: nobody was told of them, and they may be there all the same.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lockcore/base/log_row.h"
#include "lockcore/base/random.h"
#include "lockcore/base/snapshot.h"
#include "lockcore/base/state_rows.h"
#include "lockcore/paxos/replica.h"
#include "tests/sim/real_store.h"

namespace holdfast::sim {

// What a state.db says.
struct StateImage {
  base::MetaRow meta;
  std::map<base::LeaseId, base::LeaseRow> leases;
  std::map<std::string, base::LockRow> locks;
  std::map<base::Token, base::HoldRow> holds;
  std::map<base::Revision, base::WaiterRow> waiters;
  std::map<base::ClientId, base::ClientRow> clients;
  std::map<base::AnswerKey, base::AnswerRow> answers;
  std::map<std::string, base::KeyRow> keys;
  std::map<std::string, base::SequenceRow> sequences;
  std::map<base::PolicyKey, base::PolicyRow> policies;
  std::map<base::RuleKey, base::RuleRow> rules;
  std::map<base::Token, base::ForcedHoldRow> forced_holds;
  base::Config config;

  void apply(const base::StateWrite& write);
  base::StateRows rows() const;
};

// What a start finds in a data directory.
struct Directory {
  base::RecoveredLog log;
  base::StateRows rows;
  std::string state_file;
  std::shared_ptr<RealStore> store;  // the directory itself; null: the twin goes on alone
};

// Every snapshot that any disk of a run gave out. What travels are bytes that follow from the id;
// whoever got all of them, and right, gets the image.
struct SnapshotImages {
  std::map<base::SnapshotId, std::shared_ptr<const StateImage>> whole;
  std::set<uint64_t> spoiled;  // checksums of the parts that a damaged disk gave
};

// On a wire, or in memory.
void flip_bit(base::SnapshotPart& part, size_t byte);

class Disk {
 public:
  using OnDurable = std::function<void(const base::Entry&)>;
  // P11: this row took the place of a damaged one.
  using OnMended = std::function<void(const base::Entry&)>;
  // `store`: the real one, empty; or null.
  Disk(base::NodeId self, base::Incarnation incarnation, std::shared_ptr<SnapshotImages> images,
       std::shared_ptr<RealStore> store, OnDurable on_durable, OnMended on_mended);

  // Before its first start: what is in this directory, of which no row of the log is left.
  void begin_with(const Directory& directory);

  void queue(base::LogWrite write) { pending_log_.push_back(std::move(write)); }
  void queue(base::StateWrite write) { pending_state_.push_back(std::move(write)); }
  bool log_busy() const { return !pending_log_.empty(); }
  size_t log_writes() const { return pending_log_.size(); }
  // Makes the oldest writes durable, in one transaction, and says which was the last of them.
  base::WriteId complete_log(size_t writes = 1);
  base::Slot complete_state();

  base::Ballot promised() const { return log_.promised; }
  // Slots that the log keeps although the state holds what they did.
  uint64_t recorded_rows() const {
    return std::max(recorded().next(), log_.first_retained).value - log_.first_retained.value;
  }
  // This row, or one of a higher ballot that replaced it.
  bool holds(base::Slot slot, const base::Ballot& ballot) const;
  std::vector<base::Entry> read_log(base::Slot from, base::Slot to, size_t max_bytes) const;

  // -- snapshots, as store/state_keeper.h has them
  base::SnapshotPart read_snapshot(base::Random& random, const paxos::SnapshotRead& read);
  void spoil(base::SnapshotPart& part);
  bool has_spoiled_part() const { return taken_spoiled_; }  // of the one that comes in
  std::optional<uint64_t> write_snapshot(const base::SnapshotPart& part);
  struct CheckedImage {
    std::string file;
    std::optional<base::StateRows> rows;  // none: it can't be used
    bool is_damaged = false;
    std::string refused;  // why it can't
  };
  CheckedImage check_snapshot(base::SnapshotId id);
  void switch_state();

  void crash(base::Random& random);
  // -- bits that flip
  void damage_rows(base::Random& random);   // one or a few of the log, if there are any
  void lose_rows();                         // all of them, with their tree, while it is down
  void damage_state(base::Random& random);  // while it is down: a start finds that, begins anew
  // The events in its record. As it runs; nothing if the store isn't the real one.
  std::optional<store::EventsPage> history() const {
    return store_ ? std::optional(store_->history()) : std::nullopt;
  }
  bool is_real() const { return store_ != nullptr; }
  const std::set<base::Slot>& damaged_rows() const { return damaged_; }
  // The process that runs found, at its start, a row whose value it can't know, or slots of which
  // neither its log nor its state tell.
  bool is_in_doubt() const;
  bool is_damaged() const { return !damaged_.empty() || is_in_doubt(); }
  // What a copy of the directory has in it now: what is durable.
  std::unique_ptr<Disk> durable_copy() const;
  // The same on a real store, that isn't open.
  std::shared_ptr<RealStore> real_copy(RealStore::Clock clock) const;

  // Of no cell yet.
  bool is_empty() const { return log_.founding == base::FoundingState::kEmpty; }
  bool belongs_to(base::CellId cell) const { return !is_empty() && log_.config.cell == cell; }

  // -- what an operator sees who goes on from it after its cell's end
  // Of a founded cell, and nothing in it is lost, damaged or missing.
  bool is_whole() const;
  base::NodeId self() const { return log_.self; }
  base::CellId cell() const { return log_.config.cell; }
  base::Config last_config() const { return base::config_in_force(log_.config, state().config); }
  base::Slot recorded() const { return state().meta.applied; }
  // The rows behind that, up to the first gap.
  std::vector<base::Entry> unrecorded() const;
  base::Slot last_slot() const;

  uint64_t start_count() const { return log_.start_count; }
  bool is_lost() const { return !log_.disk_lost.empty(); }  // it knows so itself (P10)
  // What this directory knows of the life of `node`'s.
  base::ConfigVersion config_version() const { return log_.config.version; }  // in its log
  base::PeerMark known_mark(base::NodeId node) const;
  // Why the store would not open it; nothing: it would.
  std::optional<std::string> contradiction() const;
  // As log_db and state_db do at start, first the state; raises the start count.
  base::StateRows recover_state();
  base::RecoveredLog recover_log();

 private:
  void apply(const base::LogWrite& write);
  void trim_below(base::Slot first);
  base::RecoveredLog recover_twin();
  void begin_state(const std::string& file);  // an empty one
  void interrupt(base::Random& random);
  void settle(base::Slot recorded);
  bool is_visible(const base::LogWrite& write, const base::RecoveredLog& found) const;
  const StateImage& state() const { return states_.at(state_file_); }

  std::shared_ptr<RealStore> store_;  // null: only the twin
  // What was under way there when the process ended: all of it is there, or nothing.
  std::optional<base::LogWrite> torn_log_;
  std::optional<base::StateWrite> torn_state_;

  OnDurable on_durable_;
  OnMended on_mended_;
  base::RecoveredLog log_;  // but its entries
  std::map<base::Slot, base::Entry> entries_;
  std::set<base::Slot> damaged_;  // of entries_ those that fail their checksum
  base::Slot accepted_limit_;     // as log.db keeps it: no row is above
  base::Slot lost_through_;       // when all rows were lost; 0: they never were
  std::set<base::Slot> doubted_;  // of damaged_ those that the present process never knew
  bool is_state_damaged_ = false;
  std::deque<base::LogWrite> pending_log_;

  std::string state_file_ = "state.db";  // as log.db names it
  std::map<std::string, StateImage> states_;
  std::string open_state_ = "state.db";  // what the process writes into
  std::deque<base::StateWrite> pending_state_;

  std::shared_ptr<SnapshotImages> images_;
  base::SnapshotPart given_;  // the snapshot that is read; no id: none
  base::SnapshotPart taken_;  // the one that comes in
  std::string taken_bytes_;
  bool taken_spoiled_ = false;
};

}  // namespace holdfast::sim
