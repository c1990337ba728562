#include "lockcore/store/older_backup.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "lockcore/base/checksum.h"
#include "lockcore/base/limits.h"
#include "lockcore/store/data_dir.h"
#include "lockcore/store/row_codec.h"
#include "lockcore/store/space_reserve.h"
#include "lockcore/store/sqlite.h"
#include "lockcore/store/state_columns.h"

namespace holdfast::store {
namespace {

// Startup removes a file of this name, as it would any unfinished state file.
constexpr const char* kCopyName = "/state-1.db.new";
// Space is needed for the copy, its WAL, and as much again for the node itself.
constexpr uint64_t kRoomPerByte = 3;

// Clears the fields of a row that were added by feature levels above `level`.
struct WithoutLaterFields {
  void operator()(const char*, const auto&) {}
  void digested_last(const char*, const auto&) {}
  void added(base::FeatureLevel since, const char*, auto& field) {
    if (since > level) field = {};
  }
  void added(base::FeatureLevel since, const char*, base::ProvenName<std::string> proven) {
    if (since > level) proven.name = base::kAnybody;
  }
  void owner(std::shared_ptr<const base::Owner>& owner) {
    base::Owner changed = *owner;
    base::OwnerColumns::visit(*this, changed);
    owner = std::make_shared<const base::Owner>(std::move(changed));
  }

  base::FeatureLevel level;
};

template <class Row>
void for_each_row(Connection& db, const auto& take) {
  OwnerPool owners;
  RowReader<Row> reader(db, owners);
  for (Row row; reader.next(); take(row)) {
    if (reader.read(row)) continue;
    db.fail(StoreError::Kind::kDamaged,
            std::string("table `") + Table<Row>::kName + "`: a row fails its checksum");
  }
}

template <class Row>
bool needs_more_than(Connection& db, base::FeatureLevel level) {
  bool needs_more = false;
  for_each_row<Row>(db, [&](Row& row) { needs_more |= base::LevelOfRow::of(row) > level; });
  return needs_more;
}

template <class Row>
void lower_table(Connection& db, base::FeatureLevel level) {
  RowWriter<Row> writer(db);
  for_each_row<Row>(db, [&](Row& row) {
    if (base::LevelOfRow::of(row) <= level) return;
    WithoutLaterFields without{level};
    Table<Row>::visit(without, row);
    writer.put(row);
  });
}

// Renumbers the clients that registered with a ticket, whose ids are large and random. Older
// releases expect a client's id to be at most the revision. Each registration consumed a revision,
// so enough low ids are free.
void renumber_tickets(Connection& db) {
  std::vector<base::ClientRow> clients;
  for_each_row<base::ClientRow>(db, [&](base::ClientRow& row) { clients.push_back(row); });
  std::set<base::ClientId> taken;
  for (const base::ClientRow& row : clients) taken.insert(row.id);
  std::map<base::ClientId, base::ClientId> renumbered;
  RowWriter<base::ClientRow> client_writer(db);
  base::ClientId free{1};
  for (base::ClientRow& row : clients) {
    if (row.id.value < base::kFirstTicket) continue;
    while (!taken.insert(free).second) free = free.next();
    client_writer.erase(row.id.value);
    row.id = renumbered[row.id] = free;
    client_writer.put(row);
  }
  const auto renumber = [&]<class Row>(auto client_of) {
    std::vector<Row> rows;
    for_each_row<Row>(db, [&](Row& row) {
      if (renumbered.contains(client_of(row))) rows.push_back(row);
    });
    RowWriter<Row> writer(db);
    for (Row& row : rows) {
      if constexpr (std::is_same_v<Row, base::AnswerRow>) {
        writer.erase(row.key.client.value, row.key.number);
      }
      client_of(row) = renumbered.at(client_of(row));
      writer.put(row);
    }
  };
  renumber.operator()<base::LeaseRow>([](auto& row) -> auto& { return row.client; });
  renumber.operator()<base::WaiterRow>([](auto& row) -> auto& { return row.client; });
  renumber.operator()<base::AnswerRow>([](auto& row) -> auto& { return row.key.client; });
}

// Downgrades the copy to `level`. The data that this drops either belongs to leases and clients,
// which a restore discards, or is an identity or a permit number in the history.
void lower(Connection& db, StateMeta meta, base::FeatureLevel level) {
  db.exec("BEGIN");
  if (level < base::kShortWayLevel) renumber_tickets(db);
  lower_table<base::LeaseRow>(db, level);
  lower_table<base::LockRow>(db, level);
  lower_table<base::HoldRow>(db, level);
  lower_table<base::WaiterRow>(db, level);
  lower_table<base::ClientRow>(db, level);
  lower_table<EventOwnerRow>(db, level);
  if (meta.row.has_level_5) lower_table<StoredEvent>(db, level);
  WithoutLaterFields without{level};
  Table<StateMeta>::visit(without, meta);
  meta.level = std::min(meta.level, level);
  RowWriter<StateMeta>(db).put(meta);
  db.exec("PRAGMA user_version=0");
  raise_version(db, kStateFormat, level);
  db.exec("COMMIT");
  db.checkpoint();
}

// `from` must be in a transaction, so that the copy is the state as of one slot.
void copy_pages(Connection& from, Connection& to, const std::atomic<bool>& stop) {
  constexpr int kPagesPerLook = 256;
  sqlite3_backup* backup = sqlite3_backup_init(to.handle(), "main", from.handle(), "main");
  if (backup == nullptr) to.fail(sqlite3_extended_errcode(to.handle()));
  int code = SQLITE_OK;
  while (code == SQLITE_OK) {
    code = stop ? SQLITE_INTERRUPT : sqlite3_backup_step(backup, kPagesPerLook);
  }
  sqlite3_backup_finish(backup);
  if (code != SQLITE_DONE) to.fail(code);
  to.checkpoint();
}

void require_room(FileSystem& files, const std::string& dir, uint64_t record_bytes) {
  const Room room = files.room(dir);
  if (room.size == 0 || room.free >= kRoomPerByte * (record_bytes + reserve_bytes(room.size))) {
    return;
  }
  throw StoreError(StoreError::Kind::kFull, dir + ": has no room for a copy of state.db");
}

}  // namespace

// Makes no copy if state.db hasn't reached the requested slot.
void OlderBackup::make_copy(const std::string& record, const OlderBackupQuery& query,
                            const std::atomic<bool>& stop) {
  const base::FeatureLevel level = query.level;
  const std::string dir = std::filesystem::path(record).parent_path();
  const std::string path = dir + kCopyName;
  Connection original(files_, record, {.read_only = true});
  original.exec("BEGIN");
  StateMeta meta;
  for_each_row<StateMeta>(original, [&meta](StateMeta& row) { meta = row; });
  if (!meta.row.applied || meta.row.applied < query.at_least) return;
  require_room(files_, dir, original.database_bytes());
  remove_database(files_, path);
  std::unique_ptr<File> file = files_.create(path);
  try {
    Connection db(files_, path, {.exclusive = true});
    db.exec("PRAGMA synchronous=OFF");
    db.stop_at(stop);
    copy_pages(original, db, stop);
    original.exec("COMMIT");
    if (!needs_more_than<base::RuleRow>(db, level) &&
        !needs_more_than<base::PolicyRow>(db, level) &&
        (!meta.row.rules_enabled || level >= base::kRulesLevel)) {
      lower(db, meta, level);
    }
  } catch (const StoreError&) {
    remove_database(files_, path);
    throw;
  }
  remove_database(files_, path);
  head_.slot = meta.row.applied;
  head_.total_bytes = file->size();
  const uint64_t fields[] = {meta.incarnation.value, head_.slot.value, level.value};
  head_.id = base::checksum(fields, sizeof fields, head_.id) | 1;
  level_ = level;
  copy_ = std::move(file);
}

std::variant<base::SnapshotPart, base::Error> OlderBackup::read(const std::string& record,
                                                                const OlderBackupQuery& query,
                                                                const std::atomic<bool>& stop) {
  try {
    if (query.id == 0 && (!copy_ || head_.slot < query.at_least || level_ != query.level)) {
      drop();
      make_copy(record, query, stop);
    }
    const bool is_this_copy = copy_ && (query.id == 0 || query.id == head_.id);
    if (!is_this_copy || query.offset >= head_.total_bytes) {
      return base::SnapshotPart{};
    }
    std::string bytes(std::min<uint64_t>(query.max_bytes, head_.total_bytes - query.offset), '\0');
    bytes.resize(copy_->read_all(query.offset, bytes.data(), bytes.size()));
    base::SnapshotPart part = head_;
    part.offset = query.offset;
    part.bytes = std::make_shared<const std::string>(std::move(bytes));
    part.checksum = base::checksum_of(part);
    return part;
  } catch (const StoreError& error) {
    drop();
    const bool is_full = error.kind == StoreError::Kind::kFull;
    return base::Error{
        is_full ? base::ErrorCode::kResourceExhausted : base::ErrorCode::kInternal,
        error.problem +
            "; use a lockctl of the same release as the node, which needs no temporary copy",
        {}};
  }
}

}  // namespace holdfast::store
