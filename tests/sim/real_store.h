// RealStore: a node's databases as the daemon has them, lockcore/store through SQLite, on the disk
// in memory of the store's own tests.
//
// What the store's two threads do is done here at once, when the simulation says that it is done
// (store/writer_thread.h is queues, groups and these calls). An end of the process may strike in
// the middle of a transaction, and take the power along: then what was not synced stays or goes, by
// file, whole or in sectors.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "lockcore/base/random.h"
#include "lockcore/paxos/replica.h"
#include "lockcore/store/log_db.h"
#include "lockcore/store/new_cell.h"
#include "lockcore/store/state_keeper.h"
#include "lockcore/store/state_reader.h"
#include "tests/unit/lockcore/store/fault_disk.h"

namespace holdfast::sim {

// So little that it is pruned.
inline constexpr store::HistoryLimits kHistory{.events = 300, .bytes = 2'000, .age_ms = 10'000};

class RealStore {
 public:
  using Clock = store::StateKeeper::Clock;
  RealStore(base::NodeId self, base::Incarnation incarnation, Clock clock);
  // What SQLite draws by itself follows from this seed, until the next call.
  static void seed_sqlite(uint64_t seed);

  // As at a start of the process: a state that is damaged is put aside, and an empty one begun.
  // Now and then it dies before that is done, and starts again.
  void open();
  bool is_open() const { return log_ != nullptr; }
  std::string state_file() const { return log_->state_file(); }
  base::StateRows load() { return keeper_->state().load(); }
  base::RecoveredLog recover(base::Slot applied) { return log_->recover(applied); }

  void write(std::span<const base::LogWrite> writes);  // in one transaction
  void write(const base::LogWrite& write) { this->write({&write, 1}); }
  void write(const base::StateWrite& write);
  // As whoever asks for events reads them.
  store::EventsPage history();
  std::vector<base::Entry> read_log(base::Slot from, base::Slot to, size_t max_bytes);

  base::SnapshotPart read_snapshot(const paxos::SnapshotRead& read) {
    return keeper_->read(read.id, read.offset, read.max_bytes, read.at_least);
  }
  std::optional<uint64_t> write_snapshot(const base::SnapshotPart& part);
  struct CheckedSnapshot {
    std::string file;
    std::optional<base::StateRows> rows;  // none: it is refused
    std::string refused;                  // why
  };
  CheckedSnapshot check_snapshot(base::SnapshotId id);
  void switch_state() { keeper_->switch_state(); }

  // -- making a new cell, by the code that does it for an operator (store/new_cell.h)
  // What `lockctl snapshot save` writes.
  std::string backup();
  static store::BackupInfo inspect(const std::string& backup);
  // `lockctl snapshot restore`, for one of the cell's nodes.
  static std::shared_ptr<RealStore> restored(const std::string& backup, base::NodeId self,
                                             const store::NewCell& cell, Clock clock);
  // The last act of `holdfastd --force-new-cell`. It is closed afterwards.
  void go_on_alone(const store::NewCell& cell);

  // The process ends while it writes this: the disk fails at one of the write's operations. True:
  // it was through before. Nothing but end() may follow.
  template <class Write>
  bool is_through(const Write& write, base::Random& random);
  // The process has ended; perhaps the power has failed.
  void end(base::Random& random);
  // While it is closed: in each of these rows of the log, or in one of the state, a bit flips.
  void damage_log(const std::set<base::Slot>& slots, base::Random& random);
  void damage_state(const std::string& file, base::Random& random);
  // The same, and no row of the log can be found any more.
  void lose_log();
  // A copy of the directory, of what is durable.
  std::shared_ptr<RealStore> durable_copy() const;

 private:
  std::unique_ptr<store::StateDb> open_state();
  // False: there is no such row.
  bool flip_bit(const std::string& file, const std::string& table, const std::string& where,
                base::Random& random);
  void open_once();
  void die_while_opening();
  void end(store_test::DiskImage image, base::Random& random);
  void fail_soon(base::Random& random);

  const base::NodeId self_;
  const base::Incarnation incarnation_;
  const Clock clock_;
  base::Random openings_;
  std::unique_ptr<store_test::FaultDisk> disk_;
  bool is_state_damaged_ = false;  // since it was closed
  // Each opening counts as a start: after a few the others could no longer know an old copy (P10).
  bool is_copy_ = false;
  // Of the process.
  std::unique_ptr<store::LogDb> log_;
  std::unique_ptr<store::StateKeeper> keeper_;
};

template <class Write>
bool RealStore::is_through(const Write& interrupted, base::Random& random) {
  fail_soon(random);
  try {
    write(interrupted);
    return true;
  } catch (const store::StoreError&) {
    return false;
  }
}

}  // namespace holdfast::sim
