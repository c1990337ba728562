#include "lockcore/store/state_db.h"

#include <algorithm>
#include <chrono>
#include <list>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/store/data_dir.h"
#include "lockcore/store/event_table.h"
#include "lockcore/store/row_codec.h"
#include "lockcore/store/sqlite.h"
#include "lockcore/store/state_columns.h"
#include "lockcore/store/wal_mark.h"

namespace holdfast::store {
namespace {

using Kind = StoreError::Kind;

constexpr int kStateCacheKib = 4096;
// So many events at once are those of a burst, whose answers are still on their way.
constexpr size_t kBurstEvents = 100'000;
constexpr auto kBurstPatience = std::chrono::milliseconds(1500);

constexpr size_t kMaxSnapshots = 16;  // read at once
// SQLite keeps its locks on this page, and never writes it.
constexpr uint64_t kLockPage = (uint64_t{1} << 30) / kPageBytes;

struct Snapshot {
  base::SnapshotPart head;         // without offset and bytes
  std::optional<WalPages> in_wal;  // its pages that the main file doesn't have
  uint64_t last_read = 0;          // by the count of all parts
};

void complete_state_tables(Connection& db) {
  complete_tables<StateMeta, base::LeaseRow, base::LockRow, base::HoldRow, base::WaiterRow,
                  base::ClientRow, base::AnswerRow, MemberRow, base::KeyRow, base::SequenceRow,
                  base::PolicyRow, StoredEvent, EventOwnerRow, base::RuleRow, base::ForcedHoldRow,
                  CellRow>(db);
}

}  // namespace

struct StateDb::Impl {
  // A backup, to look at.
  Impl(const std::string& path, FileSystem& files, bool is_in_use)
      : path_(path),
        wal_(examine_backup(files, path, kStateFormat)),
        db_(files, path,
            {.frozen = !is_in_use, .read_only = is_in_use, .cache_kib = kStateCacheKib}),
        events_(db_, {}) {
    db_.exec("BEGIN");  // what others write meanwhile isn't seen
    check_all();
  }

  // A view. The file isn't examined: to close another descriptor of it would drop the writer's
  // locks.
  Impl(const Impl& writer, const std::atomic<bool>& stop)
      : path_(writer.path_),
        wal_(),
        db_(writer.db_.files(), path_, {.read_only = true}),
        events_(db_, {}) {
    db_.exec("BEGIN");
    load_meta();
    db_.stop_at(stop);
  }

  Impl(const std::string& dir, const std::string& file, base::Incarnation incarnation,
       FileSystem& files, const HistoryLimits& limits)
      : path_(dir + "/" + file),
        wal_(prepare_file(files, dir, file, incarnation)),
        db_(files, path_, {.cache_kib = kStateCacheKib, .wal_frames = wal_.frames}),
        events_(db_, limits) {
    check_all();
    mark_.emplace(files, path_ + "-mark");
    if (meta_.incarnation != incarnation) {
      db_.fail(Kind::kForeign, "belongs to another directory than log.db beside it",
               std::string("put back the one that was here, else ") + kReplaceAdvice);
    }
    db_.exec("BEGIN");  // it writes only if the file is of an earlier release
    complete_state_tables(db_);
    db_.exec("COMMIT");
  }

  void check_all() {
    db_.check({"meta", "lease", "lock", "hold", "waiter", "client", "answer", "key", "sequence",
               "policy", "member", "event", "event_owner"});
    load_meta();
  }

  void load_meta() {
    std::vector<StateMeta> metas;
    OwnerPool no_owners;
    load_table(metas, no_owners);
    if (metas.empty()) {
      db_.fail(Kind::kDamaged, "table `meta`: its row is missing", kReplaceAdvice);
    }
    meta_ = metas.front();
  }

  // Without its WAL this is the state after an earlier slot, from which the log goes on. But not if
  // the WAL was being copied, by half, when the process ended: then each row is whole for itself.
  void check_reach() {
    if (std::exchange(is_reach_known_, true) || !mark_) return;
    const std::optional<MainMark> mark = mark_->found_main();
    const uint64_t applied = meta_.row.applied.value;
    if (!mark || wal_.frames != 0 || applied > mark->copied) return;
    if (applied == mark->copied && db_.main_file_has(mark->last_page)) return;
    db_.fail(Kind::kDamaged, "is only partly updated, since its WAL is missing",
             std::string("put that back, else ") + kReplaceAdvice);
  }

  WalScan prepare_file(FileSystem& files, const std::string& dir, const std::string& file,
                       base::Incarnation incarnation) {
    // LogDb refuses a directory whose log needs a record that isn't there.
    if (!files.exists(path_)) {
      create_database(files, dir, file, kStateFormat, [incarnation](Connection& db) {
        complete_state_tables(db);
        db.exec("CREATE INDEX event_owner_by_use ON event_owner (last_event)");
        RowWriter<StateMeta>(db).put(StateMeta{.incarnation = incarnation});
      });
    }
    return examine_database(files, path_, kStateFormat);
  }

  // -- loading -----------------------------------------------------------------------------------
  base::StateRows load() {
    db_.require_usable();
    base::StateRows rows;
    rows.meta = meta_.row;
    OwnerPool owners;
    load_table(rows.leases, owners);
    load_table(rows.locks, owners);
    load_table(rows.holds, owners);
    load_table(rows.waiters, owners);
    load_table(rows.clients, owners);
    load_table(rows.answers, owners);
    rows.config = load_config();
    load_table(rows.keys, owners);
    load_table(rows.sequences, owners);
    rows.policies = load_policies();
    if (has_table(db_, "rule")) load_table(rows.rules, owners);
    if (has_table(db_, "forced_hold")) load_table(rows.forced_holds, owners);
    events_.check(meta_);
    check_reach();
    db_.give_way();  // until now nothing else ran
    return rows;
  }

  std::vector<base::PolicyRow> load_policies() {
    std::vector<base::PolicyRow> policies;
    OwnerPool no_owners;
    load_table(policies, no_owners);
    // Their kinds are names here, in another order than elsewhere.
    std::ranges::sort(policies, {}, &base::PolicyRow::key);
    return policies;
  }

  base::CellId load_cell() {
    std::vector<CellRow> cells;
    OwnerPool no_owners;
    if (has_table(db_, "cell")) load_table(cells, no_owners);
    return cells.empty() ? base::CellId{} : cells.front().cell;
  }

  base::Config load_config() {
    base::Config config;
    config.version = meta_.row.config_version;
    config.level = meta_.level;
    std::vector<MemberRow> members;
    OwnerPool no_owners;
    load_table(members, no_owners);
    for (MemberRow& row : members) {
      if (row.role == kRemoved) {
        config.removed.push_back(row.member.id);
        continue;
      }
      row.member.voter = row.role == kVoter;
      config.members.push_back(std::move(row.member));
    }
    return config;
  }

  uint64_t count_rows(const char* table) {
    Statement count(db_, std::string("SELECT count(*) FROM ") + table);
    return count.step() ? count.number(0) : 0;
  }

  bool has_rows(const char* table) { return has_table(db_, table) && count_rows(table) != 0; }

  template <class Row>
  void load_table(std::vector<Row>& rows, OwnerPool& owners) {
    rows.reserve(count_rows(Table<Row>::kName));  // growing costs more than counting
    scan_table<Row>(db_, owners, [&](Row& row) { rows.push_back(std::move(row)); });
  }

  template <class Row>
  void read_table(const std::function<void(base::StatePiece)>& take) {
    take(count_rows(Table<Row>::kName));
    OwnerPool owners;
    scan_table<Row>(db_, owners, [&](const Row& row) { take(&row); });
  }

  void read_pieces(const std::function<void(base::StatePiece)>& take) {
    take(&meta_.row);
    read_table<base::LeaseRow>(take);
    read_table<base::LockRow>(take);
    read_table<base::HoldRow>(take);
    read_table<base::WaiterRow>(take);
    read_table<base::ClientRow>(take);
    read_table<base::AnswerRow>(take);
    const base::Config config = load_config();
    take(&config);
    read_table<base::KeyRow>(take);
    read_table<base::SequenceRow>(take);
    const std::vector<base::PolicyRow> policies = load_policies();
    take(policies.size());
    for (const base::PolicyRow& policy : policies) take(&policy);
    if (has_rows("rule")) read_table<base::RuleRow>(take);
    if (has_rows("forced_hold")) read_table<base::ForcedHoldRow>(take);
  }

  std::optional<std::string> verify() {
    if (auto damage = db_.find_damage()) return damage;
    try {
      read_pieces([](base::StatePiece) {});
      load_cell();
      events_.check(meta_);
    } catch (const StoreError& error) {
      if (error.kind != Kind::kDamaged) throw;
      db_.go_on_after_damage();
      return error.problem;
    }
    return std::nullopt;
  }

  // -- writing -----------------------------------------------------------------------------------
  void yield_until(std::chrono::steady_clock::time_point until) { db_.yield_until(until); }

  void write(const base::StateWrite& changes) {
    db_.require_usable();
    HF_ASSERT(changes.meta.applied >= meta_.row.applied);
    meta_.row = changes.meta;
    if (changes.events && changes.events->size() >= kBurstEvents) {
      db_.go_easy_until(std::chrono::steady_clock::now() + kBurstPatience);
    }
    begin_.run();
    write_table(leases_, changes.leases);
    write_table(locks_, changes.locks);
    write_table(holds_, changes.holds);
    write_table(waiters_, changes.waiters);
    write_table(clients_, changes.clients);
    write_table(answers_, changes.answers);
    write_table(keys_, changes.keys);
    write_table(sequences_, changes.sequences);
    write_table(policies_, changes.policies);
    write_table(rules_, changes.rules);
    write_table(forced_holds_, changes.forced_holds);
    if (changes.config) put_config(*changes.config);
    level_ = std::max(level_, base::LevelOfRow::of(changes.meta));
    if (changes.events != nullptr) events_.append(*changes.events, meta_);
    events_.prune(changes.events == nullptr ? 0 : changes.events->size(), meta_);
    if (changes.cell && changes.cell != cell_) {
      cell_ = changes.cell;
      RowWriter<CellRow>(db_).put(CellRow{.cell = cell_});
    }
    put_meta_.put(meta_);
    const bool is_raised = level_ > version_level_ && raise_version(db_, kStateFormat, level_);
    version_level_ = level_;
    commit_.run();
    if (is_raised) checkpoint();
  }

  void put_config(const base::Config& config) {
    meta_.level = config.level;
    db_.exec("DELETE FROM member");
    RowWriter<MemberRow> put(db_);
    for (const base::Member& member : config.members) {
      put.put({member, member.voter ? kVoter : kLearner});
    }
    for (const base::NodeId removed : config.removed) put.put({{removed, {}, {}, false}, kRemoved});
    level_ = std::max(level_, config.level);
  }

  // The record of a cell that was founded at a level is never told of that level. So the rows, too,
  // say which version the file needs.
  template <class Row, class Key>
  void write_table(RowWriter<Row>& writer, const base::Changes<Row, Key>& changes) {
    for (const Key& key : changes.erase) erase(writer, key);
    writer.put_all(changes.put);
    for (const Row& row : changes.put) level_ = std::max(level_, base::LevelOfRow::of(row));
  }
  template <class Tag>
  static void erase(auto& writer, base::Id<Tag> id) {
    writer.erase(id.value);
  }
  static void erase(auto& writer, const std::string& name) { writer.erase(name); }
  static void erase(auto& writer, const base::AnswerKey& key) {
    writer.erase(key.client.value, key.number);
  }
  static void erase(auto& writer, const base::PolicyKey& key) {
    writer.erase(std::string_view(base::policy_name(key.kind)), key.name);
  }
  static void erase(auto& writer, const base::RuleKey& key) { writer.erase(key.prefix, key.who); }

  // -- giving a snapshot away ---------------------------------------------------------------------
  void checkpoint() {
    snapshots_.clear();
    try {
      if (std::optional<WalPages> pages = db_.wal_pages()) {
        mark_->put(MainMark{0, meta_.row.applied.value, pages->last()});
      }
    } catch (...) {
      db_.abandon();
      throw;
    }
    db_.checkpoint();
  }

  void add_snapshot() {
    db_.require_usable();
    base::SnapshotPart head;
    head.slot = meta_.row.applied;
    if (!head.slot) return;  // nothing was recorded yet: the log has it all
    if (!snapshots_.empty() && snapshots_.back().head.slot == head.slot) return;
    head.total_bytes = db_.database_bytes();
    const uint64_t fields[] = {meta_.incarnation.value, head.slot.value, head.total_bytes};
    head.id = base::checksum(fields, sizeof fields, base::checksum(path_)) | 1;
    if (snapshots_.size() == kMaxSnapshots) {
      snapshots_.erase(std::ranges::min_element(snapshots_, {}, &Snapshot::last_read));
    }
    snapshots_.push_back({head, db_.wal_bytes() != 0 ? db_.wal_pages() : std::nullopt});
  }

  base::SnapshotPart read_snapshot(base::SnapshotId asked, uint64_t offset, size_t max_bytes,
                                   bool anew) {
    db_.require_usable();
    if (asked == 0 && (anew || snapshots_.empty())) {
      checkpoint();
      add_snapshot();
    }
    if (asked == 0 && !snapshots_.empty()) asked = snapshots_.back().head.id;
    const auto snapshot =
        std::ranges::find(snapshots_, asked, [](const Snapshot& each) { return each.head.id; });
    if (snapshot == snapshots_.end() || offset >= snapshot->head.total_bytes) return {};
    snapshot->last_read = ++parts_read_;
    base::SnapshotPart part = snapshot->head;
    std::string bytes(std::min<uint64_t>(max_bytes, part.total_bytes - offset), '\0');
    read_pages(snapshot->in_wal, offset, bytes);
    part.offset = offset;
    part.bytes = std::make_shared<const std::string>(std::move(bytes));
    part.checksum = base::checksum_of(part);
    return part;
  }

  void read_pages(std::optional<WalPages>& in_wal, uint64_t offset, std::span<char> into) {
    if (!in_wal) return db_.read_main_file(offset, into);
    while (!into.empty()) {
      const size_t left = kPageBytes - offset % kPageBytes;
      const std::span<char> piece = into.first(std::min(left, into.size()));
      const bool is_done = offset / kPageBytes == kLockPage || in_wal->read(offset, piece);
      if (!is_done) db_.read_main_file(offset, piece);
      offset += piece.size();
      into = into.subspan(piece.size());
    }
  }

  const std::string path_;
  const WalScan wal_;  // as the opening found it
  Connection db_;
  std::optional<WalMarkFile> mark_;  // not of a backup
  bool is_reach_known_ = false;
  std::list<Snapshot> snapshots_;  // that are being read, the newest last
  uint64_t parts_read_ = 0;
  StateMeta meta_;     // as in the database, or as the transaction under way will leave it
  base::CellId cell_;  // as this connection wrote it
  Statement begin_{db_, "BEGIN IMMEDIATE"};
  Statement commit_{db_, "COMMIT"};
  RowWriter<StateMeta> put_meta_{db_};
  RowWriter<base::LeaseRow> leases_{db_};
  RowWriter<base::LockRow> locks_{db_};
  RowWriter<base::HoldRow> holds_{db_};
  RowWriter<base::WaiterRow> waiters_{db_};
  RowWriter<base::ClientRow> clients_{db_};
  RowWriter<base::AnswerRow> answers_{db_};
  RowWriter<base::KeyRow> keys_{db_};
  RowWriter<base::SequenceRow> sequences_{db_};
  RowWriter<base::PolicyRow> policies_{db_};
  RowWriter<base::RuleRow> rules_{db_};
  RowWriter<base::ForcedHoldRow> forced_holds_{db_};
  // The level that the rows written so far need, and that for which the file's version was set.
  base::FeatureLevel level_ = base::kFirstLevel, version_level_ = base::kFirstLevel;
  EventTable events_;
};

StateDb::StateDb(const std::string& dir, const std::string& file, base::Incarnation incarnation,
                 FileSystem& files, const HistoryLimits& limits)
    : impl_(std::make_unique<Impl>(dir, file, incarnation, files, limits)) {}

StateDb::StateDb(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

StateDb::~StateDb() = default;

std::unique_ptr<StateDb> StateDb::view(const std::atomic<bool>& stop) const {
  return std::unique_ptr<StateDb>(new StateDb(std::make_unique<Impl>(*impl_, stop)));
}

void StateDb::read_pieces(const std::function<void(base::StatePiece)>& take) {
  impl_->read_pieces(take);
}

base::StateRows StateDb::load() {
  return impl_->load();
}

std::optional<std::string> StateDb::verify() {
  return impl_->verify();
}

void StateDb::yield_until(std::chrono::steady_clock::time_point until) {
  impl_->yield_until(until);
}

void StateDb::write(const base::StateWrite& changes) {
  impl_->write(changes);
}

uint64_t StateDb::bytes() const {
  return impl_->db_.file_bytes();
}

FileUse StateDb::use() const {
  FileUse use = impl_->db_.use();
  use.history = impl_->meta_.event_bytes;
  return use;
}

void StateDb::shrink_history(uint64_t bytes) {
  impl_->events_.shrink_to(bytes);
}

void StateDb::add_snapshot() {
  impl_->add_snapshot();
}

uint64_t StateDb::events() const {
  return impl_->meta_.events;
}

uint64_t StateDb::wal_bytes() const {
  return impl_->db_.wal_bytes();
}

void StateDb::checkpoint() {
  impl_->checkpoint();
}

base::SnapshotPart StateDb::read_snapshot(base::SnapshotId asked, uint64_t offset, size_t max_bytes,
                                          bool anew) {
  return impl_->read_snapshot(asked, offset, max_bytes, anew);
}

bool StateDb::gives_snapshot() const {
  return !impl_->snapshots_.empty();
}

base::Slot StateDb::snapshot_slot() const {
  return gives_snapshot() ? impl_->snapshots_.back().head.slot : base::Slot{};
}

StateDb::Contents StateDb::inspect(const std::string& path, FileSystem& files) {
  Impl impl(path, files, is_in_use(files, path));
  Contents contents;
  contents.incarnation = impl.meta_.incarnation;
  contents.rows = impl.load();
  contents.events = impl.meta_.events;
  contents.bytes = impl.db_.database_bytes();
  contents.cell = impl.load_cell();
  return contents;
}

void StateDb::take_over(FileSystem& files, const std::string& path, std::optional<base::Slot> slot,
                        base::Incarnation incarnation) {
  examine_database(files, path, kStateFormat);
  Connection db(files, path, {.exclusive = true});
  StateMeta meta;
  {
    OwnerPool no_owners;
    RowReader<StateMeta> reader(db, no_owners);
    if (!reader.next() || !reader.read(meta)) {
      db.fail(Kind::kDamaged, "table `meta`: its row is missing or fails its checksum");
    }
  }
  if (slot && meta.row.applied != *slot) {
    db.fail(Kind::kDamaged, "is at slot " + std::to_string(meta.row.applied.value) +
                                ", not at slot " + std::to_string(slot->value));
  }
  meta.incarnation = incarnation;
  db.exec("BEGIN IMMEDIATE");
  complete_state_tables(db);
  RowWriter<StateMeta>(db).put(meta);
  db.exec("COMMIT");
  db.checkpoint();
}

}  // namespace holdfast::store
