// A fence in an SQLite database: the mark and the write that it guards become durable together, or
// neither does. All of it is in this header, so that it uses the SQLite that the program uses: link
// with sqlite3. Python's holdfast.SqliteFence keeps its marks in the same table.
#pragma once

#include <sqlite3.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include <holdfast/fence.h>

namespace holdfast {

//   sqlite_fence.admit("billing/ledger", grant->token());   // between BEGIN IMMEDIATE and COMMIT
//
// As thread-safe as the connection, which it borrows.
class SqliteFence {
 public:
  // Makes the table holdfast_fence, if there is none. Errors: internal, with SQLite's message.
  explicit SqliteFence(sqlite3* database) : database_(database) { make_table(); }

  // A part of the caller's transaction: roll it back if this throws. Errors: fenced;
  // invalid_argument: no transaction is open, so nothing would bind the mark to the write;
  // unavailable: another connection writes (SQLITE_BUSY), begin again; internal: SQLite's.
  void admit(std::string_view lock, uint64_t token, Mode mode = Mode::exclusive) {
    if (sqlite3_get_autocommit(database_) != 0) {
      throw Error(Code::invalid_argument,
                  "the fence must be checked inside a transaction: run BEGIN IMMEDIATE first");
    }
    make_table();  // a rollback may have undone the constructor's
    auto [marks, under_own_name] = load(lock);
    admit_token(marks, lock, token, mode);
    const auto index = static_cast<size_t>(mode);
    if (marks[index] != under_own_name[index]) store(lock, marks[index], mode);
  }
  template <class Number, class = detail::IfFloating<Number>>
  void admit(std::string_view, Number, Mode = Mode::exclusive) = delete;

 private:
  // Older Python programs write the shared mode also as "protected-read", and older C++ programs
  // miss that row. So the greater row counts, and an admission copies it to the row "shared".
  struct Loaded {
    FenceMarks marks{};
    FenceMarks under_own_name{};
  };
  struct Finalize {
    void operator()(sqlite3_stmt* statement) const { sqlite3_finalize(statement); }
  };
  using Statement = std::unique_ptr<sqlite3_stmt, Finalize>;

  Statement prepare(const char* sql) {
    sqlite3_stmt* statement = nullptr;
    check(sqlite3_prepare_v2(database_, sql, -1, &statement, nullptr));
    return Statement(statement);
  }
  bool run(const Statement& statement) {
    const int result = sqlite3_step(statement.get());
    if (result != SQLITE_ROW && result != SQLITE_DONE) check(result);
    return result == SQLITE_ROW;
  }
  void check(int result) {
    if (result == SQLITE_OK) return;
    const bool busy = (result & 0xff) == SQLITE_BUSY;
    throw Error(busy ? Code::unavailable : Code::internal,
                std::string("the fence's SQLite query failed: ") + sqlite3_errmsg(database_));
  }
  void bind(const Statement& statement, int column, std::string_view text) {
    check(sqlite3_bind_text(statement.get(), column, text.empty() ? "" : text.data(),
                            static_cast<int>(text.size()), SQLITE_TRANSIENT));
  }

  void make_table() {
    run(prepare(
        "CREATE TABLE IF NOT EXISTS holdfast_fence (lock TEXT NOT NULL, mode TEXT NOT NULL, "
        "token INTEGER NOT NULL, PRIMARY KEY (lock, mode)) WITHOUT ROWID"));
  }
  Loaded load(std::string_view lock) {
    Loaded loaded;
    const Statement rows = prepare("SELECT mode, token FROM holdfast_fence WHERE lock = ?");
    bind(rows, 1, lock);
    while (run(rows)) {
      const auto* name = reinterpret_cast<const char*>(sqlite3_column_text(rows.get(), 0));
      const std::optional<Mode> mode = mode_named(name);
      if (!mode) {
        throw Error(
            Code::internal,
            std::string("the table holdfast_fence has an unknown lock mode '") + name + "'");
      }
      const int type = sqlite3_column_type(rows.get(), 1);
      if (type != SQLITE_INTEGER && type != SQLITE_FLOAT) {
        throw Error(Code::internal, "the table holdfast_fence is damaged: the token stored for '" +
                                        std::string(lock) + "' is not an integer");
      }
      const auto token = static_cast<uint64_t>(sqlite3_column_int64(rows.get(), 1));
      const auto index = static_cast<size_t>(*mode);
      loaded.marks[index] = std::max(loaded.marks[index], token);
      if (mode_name(*mode) == name) loaded.under_own_name[index] = token;
    }
    return loaded;
  }
  void store(std::string_view lock, uint64_t token, Mode mode) {
    const Statement mark = prepare("INSERT OR REPLACE INTO holdfast_fence VALUES (?, ?, ?)");
    bind(mark, 1, lock);
    bind(mark, 2, mode_name(mode));
    check(sqlite3_bind_int64(mark.get(), 3, static_cast<sqlite3_int64>(token)));
    run(mark);
  }

  sqlite3* database_;
};

}  // namespace holdfast
