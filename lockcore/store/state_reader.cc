#include "lockcore/store/state_reader.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "lockcore/base/kinship.h"
#include "lockcore/store/row_codec.h"
#include "lockcore/store/sql_guard.h"
#include "lockcore/store/sqlite.h"
#include "lockcore/store/state_columns.h"

namespace holdfast::store {
namespace {

// Revisions looked through for one page, however few of them match: a page stays a short
// transaction.
constexpr uint64_t kRevisionsPerPage = 100'000;
constexpr int kMaxSqlBytes = 64 * 1024;
constexpr size_t kMaxSqlColumns = 1000;
constexpr int kMaxPatternBytes = 1024;  // of LIKE and GLOB, which can't be broken off

constexpr const char* kRange = "WHERE revision > ?1 AND revision <= ?2 AND at_ms >= ?3";

base::Error unreadable(const StoreError& error) {
  return {base::ErrorCode::kInternal, std::string("state.db can't be read: ") + error.what(), {}};
}

base::Error bad_query(std::string message) {
  return {base::ErrorCode::kInvalidArgument, std::move(message), {}};
}

// One consistent look at several tables.
class ReadTransaction {
 public:
  explicit ReadTransaction(Connection& db) : db_(db) { db_.exec("BEGIN"); }
  ~ReadTransaction() { sqlite3_exec(db_.handle(), "COMMIT", nullptr, nullptr, nullptr); }
  ReadTransaction(const ReadTransaction&) = delete;
  ReadTransaction& operator=(const ReadTransaction&) = delete;

 private:
  Connection& db_;
};

size_t answer_bytes_of(const base::EventRow& event) {
  return 512 + event.name.size() + event.note.size() + event.value.size() +
         event.permit_numbers.size() * sizeof(uint32_t);
}

SqlValue value_at(sqlite3_stmt* row, int column) {
  const auto bytes = [&] {
    const void* data = sqlite3_column_blob(row, column);
    const auto size = static_cast<size_t>(sqlite3_column_bytes(row, column));
    return data == nullptr ? std::string() : std::string(static_cast<const char*>(data), size);
  };
  switch (sqlite3_column_type(row, column)) {
    case SQLITE_INTEGER: return static_cast<int64_t>(sqlite3_column_int64(row, column));
    case SQLITE_FLOAT: return sqlite3_column_double(row, column);
    case SQLITE_TEXT: return bytes();
    case SQLITE_BLOB: return SqlBlob{bytes()};
    default: return std::monostate();
  }
}

size_t answer_bytes_of(const SqlValue& value) {
  if (const auto* text = std::get_if<std::string>(&value)) return 24 + text->size();
  if (const auto* blob = std::get_if<SqlBlob>(&value)) return 24 + blob->bytes.size();
  return 24;
}

// A statement of somebody else's making, which may fail without harm.
struct Query {
  Query(sqlite3* db, const std::string& text) {
    code = sqlite3_prepare_v2(db, text.data(), static_cast<int>(text.size()), &statement, &tail);
  }
  ~Query() { sqlite3_finalize(statement); }
  Query(const Query&) = delete;
  Query& operator=(const Query&) = delete;

  int code = SQLITE_OK;
  sqlite3_stmt* statement = nullptr;
  const char* tail = nullptr;
};

// A view of the table that has lease ids in hex and values as text, as lockctl's other verbs do.
std::string shown_view(sqlite3* db, const std::string& table) {
  const Query all(db, "SELECT * FROM main." + table);
  std::string columns;
  for (int i = 0; i < sqlite3_column_count(all.statement); ++i) {
    const std::string name = sqlite3_column_name(all.statement, i);
    const std::string column = '"' + name + '"';
    if (i != 0) columns += ", ";
    if (name == "lease" || name == "caller") {
      columns += "CAST(nullif(printf('%x', " + column + "), '0') AS TEXT) AS ";
    } else if (name == "value") {
      columns += "CAST(value AS TEXT) AS ";
    }
    columns += column;
  }
  return "CREATE TEMP VIEW shown_" + table + "s AS SELECT " + columns + " FROM main." + table;
}

}  // namespace

struct StateReader::Impl {
  Impl(std::string file, FileSystem& on) : path(std::move(file)), files(on) {}

  // A connection that failed is not used again.
  Connection& open() {
    if (db == nullptr) {
      auto opened =
          std::make_unique<Connection>(files, path, Connection::Options{.read_only = true});
      // Only the record's own tables: sqlite_dbpage, for one, shows whole pages with the secrets.
      sqlite3_drop_modules(opened->handle(), nullptr);
      opened->exec("PRAGMA query_only=OFF");  // of what is temporary; the file can't be written
      for (const char* table : {"lease", "lock", "hold", "waiter", "key", "event"}) {
        const std::string name = table;
        opened->exec(("CREATE TEMP VIEW " + name + "s AS SELECT * FROM main." + name).c_str());
        opened->exec(shown_view(opened->handle(), name).c_str());
      }
      opened->exec("PRAGMA query_only=ON");
      db = std::move(opened);
    }
    return *db;
  }

  EventsPage events(const EventsQuery& query) {
    Connection& connection = open();
    const ReadTransaction transaction(connection);
    StateMeta meta;
    RowReader<StateMeta> metas(connection, owners);
    if (!metas.next() || !metas.read(meta)) {
      connection.fail(StoreError::Kind::kDamaged, "table `meta`: its row fails its checksum");
    }
    EventsPage page;
    page.pruned_through = meta.pruned;
    page.upto = std::max(query.after, meta.row.revision);
    if (page.upto.value - std::max(query.after, meta.pruned).value >= base::kRevisionGap) {
      page.restored_at = first_behind(connection, {page.upto.value - base::kRevisionGap});
    }
    const base::Revision first = first_behind(connection, query.after);
    if (!first) return page;
    page.upto = {std::min(page.upto.value, first.value + kRevisionsPerPage)};
    fill(connection, query, page);
    return page;
  }

  // Of the first event behind this one: revisions have gaps, that of a restored cell is huge.
  static base::Revision first_behind(Connection& connection, base::Revision after) {
    Statement statement(connection, "SELECT min(revision) FROM event WHERE revision > ?1");
    statement.bind(1, after.value);
    return {statement.step() ? statement.number(0) : 0};
  }

  void fill(Connection& connection, const EventsQuery& query, EventsPage& page) {
    std::string which = kRange;
    if (query.exact) {
      which += " AND name = ?4";
    } else if (!query.name.empty()) {
      which += " AND name >= ?4 AND name < ?5";
    }
    RowReader<StoredEvent> reader(connection, owners, which + " ORDER BY revision");
    Statement& statement = reader.statement();
    const std::string behind = query.name + '\xff';  // above every name that begins with it
    statement.bind(1, query.after.value);
    statement.bind(2, page.upto.value);
    statement.bind(3, query.since_wall_ms);
    if (query.exact || !query.name.empty()) statement.bind_text(4, query.name);
    if (!query.exact && !query.name.empty()) statement.bind_text(5, behind);
    size_t bytes = 0;
    for (StoredEvent event; reader.next();) {
      if (!reader.read(event)) {
        connection.fail(StoreError::Kind::kDamaged,
                        "table `event`: the row with key " + reader.key() + " fails its checksum");
      }
      bytes += answer_bytes_of(event.row);
      const bool full =
          page.events.size() >= query.limit || (bytes > query.max_bytes && !page.events.empty());
      if (full) {
        page.upto = page.events.back().revision;
        return;
      }
      event.row.owner = owner_of(connection, event.owner);
      event.row.cause = causes.insert(event.cause).first->c_str();
      page.events.push_back(std::move(event.row));
    }
  }

  std::shared_ptr<const base::Owner> owner_of(Connection& connection, uint64_t id) {
    if (id == 0) return nullptr;
    if (id == last_owner.id) return last_owner.owner;
    RowReader<EventOwnerRow> reader(connection, owners, "WHERE owner = ?1");
    reader.statement().bind(1, id);
    EventOwnerRow row;
    if (!reader.next() || !reader.read(row)) {
      connection.fail(StoreError::Kind::kDamaged, "table `event_owner`: the row with key " +
                                                      std::to_string(id) + " can't be used");
    }
    last_owner = row;
    return row.owner;
  }

  std::variant<SqlRows, base::Error> sql(const SqlQuery& query, const std::atomic<bool>* stop) {
    sqlite3* handle = open().handle();
    sqlite3_limit(handle, SQLITE_LIMIT_SQL_LENGTH, kMaxSqlBytes);
    sqlite3_limit(handle, SQLITE_LIMIT_COLUMN, kMaxSqlColumns);
    sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, static_cast<int>(query.max_bytes));
    sqlite3_limit(handle, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, kMaxPatternBytes);
    SqlGuard guard(handle, stop);
    const Query question(handle, query.text);
    if (question.code != SQLITE_OK) return guard.refusal().value_or(refused(handle, question.code));
    if (question.statement == nullptr) return bad_query("the query is empty: give a SELECT");
    if (std::string_view(question.tail).find_first_not_of(" \t\r\n;") != std::string_view::npos) {
      return bad_query("there is more than one statement: give one SELECT");
    }
    return rows_of(handle, guard, question.statement, query);
  }

  static std::variant<SqlRows, base::Error> rows_of(sqlite3* handle, const SqlGuard& guard,
                                                    sqlite3_stmt* statement,
                                                    const SqlQuery& query) {
    SqlRows out;
    const int columns = sqlite3_column_count(statement);
    for (int i = 0; i < columns; ++i) out.columns.emplace_back(sqlite3_column_name(statement, i));
    size_t bytes = 0;
    for (;;) {
      const int code = sqlite3_step(statement);
      if (auto refusal = guard.refusal()) return *refusal;
      if (code == SQLITE_DONE) return out;
      if (code != SQLITE_ROW) return refused(handle, code);
      std::vector<SqlValue> row;
      for (int i = 0; i < columns; ++i) {
        row.push_back(value_at(statement, i));
        bytes += answer_bytes_of(row.back());
        if (out.rows.empty() && bytes > 4 * query.max_bytes) {
          return bad_query("one row is too large for a response: select fewer columns");
        }
      }
      if (out.rows.size() >= query.max_rows || (bytes > query.max_bytes && !out.rows.empty())) {
        out.more = true;
        return out;
      }
      out.rows.push_back(std::move(row));
    }
  }

  static base::Error refused(sqlite3* handle, int code) {
    const std::string what = sqlite3_errmsg(handle);
    switch (code & 0xff) {
      case SQLITE_AUTH:
        return {base::ErrorCode::kPermissionDenied,
                "only SELECT is allowed: the record changes through the cell alone",
                {}};
      case SQLITE_ERROR:
      case SQLITE_TOOBIG: return bad_query(what);
      default: return {base::ErrorCode::kInternal, "state.db can't be read: " + what, {}};
    }
  }

  const std::string path;
  FileSystem& files;
  std::unique_ptr<Connection> db;  // null: not open
  OwnerPool owners;
  EventOwnerRow last_owner;
  std::set<std::string> causes;  // what EventRow::cause points to: the few words that there are
};

StateReader::StateReader(std::string path, FileSystem& files)
    : impl_(std::make_unique<Impl>(std::move(path), files)) {}

StateReader::~StateReader() = default;

std::variant<EventsPage, base::Error> StateReader::events(const EventsQuery& query) {
  try {
    return impl_->events(query);
  } catch (const StoreError& error) {
    impl_->db.reset();
    return unreadable(error);
  }
}

std::variant<SqlRows, base::Error> StateReader::sql(const SqlQuery& query,
                                                    const std::atomic<bool>* stop) {
  try {
    return impl_->sql(query, stop);
  } catch (const StoreError& error) {
    impl_->db.reset();
    return unreadable(error);
  }
}

}  // namespace holdfast::store
