// Rows of state.db to statements and back, by the column lists of base/row_fields.h.
//
// RowWriter binds every column and its checksum; RowReader reads them and says whether the checksum
// holds; both see the same columns in the same order, so what one writes the other checks.
// Only the walk over the fields is a template: all else is compiled once.
#pragma once

#include <charconv>
#include <forward_list>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <unordered_set>
#include <utility>
#include <vector>

#include "lockcore/base/state_rows.h"
#include "lockcore/store/row_sum.h"
#include "lockcore/store/sqlite.h"
#include "lockcore/store/state_columns.h"

namespace holdfast::store {

using base::Blob;
using base::Table;
using Ranges = std::vector<std::pair<uint64_t, uint64_t>>;

// One on each line.
std::string format_lines(const std::vector<std::string>& lines);
std::vector<std::string> parse_lines(std::string_view text);
// "3-5 9-9": the closed ranges, as text for people.
std::string format_ranges(const Ranges& ranges);
// False: not such a text.
bool parse_ranges(std::string_view text, Ranges& ranges);
// Ascending permit numbers: "1,3". A long run is written "10-99".
std::string format_numbers(const std::vector<uint32_t>& numbers);
bool parse_numbers(std::string_view text, std::vector<uint32_t>& numbers);

// Equal owners become one object: 100 000 leases of one program shouldn't keep as many copies.
class OwnerPool {
 public:
  std::shared_ptr<const base::Owner> intern(const base::Owner& owner);

 private:
  struct Hash {
    size_t operator()(const std::shared_ptr<const base::Owner>& owner) const {
      return base::hash_of(*owner);
    }
  };
  struct Equal {
    bool operator()(const std::shared_ptr<const base::Owner>& a,
                    const std::shared_ptr<const base::Owner>& b) const {
      return *a == *b;
    }
  };
  std::unordered_set<std::shared_ptr<const base::Owner>, Hash, Equal> owners_;
  std::shared_ptr<const base::Owner> last_;  // to compare is cheaper than to hash
};

// Collects a table's columns: lease, client, ttl_ms, ..., sum.
class Columns {
 public:
  struct Column {
    std::string_view name;
    std::string_view type;
    bool is_added = false;  // by a later release: an older file lacks it

    std::string_view fallback() const { return type == "INTEGER" ? "0" : "''"; }
  };

  template <class Row>
  static std::vector<Column> of() {
    Columns columns;
    const Row row;
    Table<Row>::visit(columns, row);
    columns("sum", uint64_t{0});
    return std::move(columns.list_);
  }

  void operator()(const char* name, const auto& field) { add(name, type_of(field), false); }
  void digested_last(const char* name, const auto& field) { (*this)(name, field); }
  void added(base::FeatureLevel, const char* name, const auto& field) {
    add(name, type_of(field), true);
  }
  void owner(const std::shared_ptr<const base::Owner>&) {
    const base::Owner none;
    base::OwnerColumns::visit(*this, none);
  }

 private:
  void add(const char* name, std::string_view type, bool is_added);
  template <class Field>
  static std::string_view type_of(const Field&) {
    return std::is_integral_v<Field> ? "INTEGER" : "TEXT";
  }
  template <class Tag>
  static std::string_view type_of(const base::Id<Tag>&) {
    return "INTEGER";
  }
  static std::string_view type_of(const base::Blob<const std::string>&) { return "BLOB"; }
  static std::string_view type_of(const base::Secret&) { return "BLOB"; }

  std::vector<Column> list_;
};

using ColumnList = std::vector<Columns::Column>;
bool has_table(Connection& db, std::string_view table);
// Makes the table if it is missing, and adds the columns that it lacks.
void complete_table(Connection& db, std::string_view table, const ColumnList& columns,
                    size_t key_columns);
// Columns that the file lacks read as their defaults.
std::string select_statement(Connection& db, std::string_view table, const ColumnList& columns);
// Calls take(values) for each row of the table, from within one step of SQLite. That takes a third
// less time than a step for each row. `take` must not use the connection.
void scan_values(Connection& db, std::string_view table, const ColumnList& columns,
                 const std::function<void(sqlite3_value**)>& take);

template <class Row>
constexpr size_t key_columns_of() {
  if constexpr (requires { Table<Row>::kKeyColumns; }) return Table<Row>::kKeyColumns;
  return 1;
}

// Brings a new file, or one of an earlier release, to the tables of this one.
template <class... Rows>
void complete_tables(Connection& db) {
  (complete_table(db, Table<Rows>::kName, Columns::of<Rows>(), key_columns_of<Rows>()), ...);
}

enum class RowKeys : uint8_t {
  kMayRepeat,  // a row replaces the one with its key; SQLite copies each page that it changes
  kAscending,  // numbers that never repeat, and mostly follow each other
};

// A field whose text never moves or changes.
struct StaticText {
  const char* text;
};

// Binds the fields of rows to the statements of one table.
class ColumnWriter {
 public:
  ColumnWriter(Connection& db, const char* table, ColumnList (*columns)(), RowKeys keys);
  ~ColumnWriter();

  // Before the fields of a row. `rows_left` counts this row and those that will follow it at once.
  // The texts of all of them must live until the last end_row().
  void begin_row(size_t rows_left);
  void end_row();
  // Deletes the row that has these values in its key columns.
  void erase(const auto&... key) {
    Statement& statement = eraser(sizeof...(key));
    int index = 0;
    (bind_key(statement, ++index, key), ...);
    statement.run();
  }

  template <class Tag>
  void operator()(const char*, const base::Id<Tag>& id) {
    number(id.value);
  }
  void operator()(const char*, const uint64_t& value) { number(value); }
  void operator()(const char*, const uint32_t& value) { number(value); }
  void operator()(const char*, const uint8_t& value) { number(value); }
  void operator()(const char*, const bool& value) { number(value); }
  void operator()(const char*, const std::string& value) { text(value); }
  void operator()(const char*, std::string_view value) { text(value); }
  void operator()(const char*, StaticText value) { word(value.text); }
  void operator()(const char*, const base::EventType& type) { word(base::event_type_name(type)); }
  void operator()(const char*, const base::Mode& mode) { word(base::mode_name(mode)); }
  void operator()(const char*, const base::LockKind& kind) { word(base::kind_name(kind)); }
  void operator()(const char*, const base::PolicyKind& kind) { word(base::policy_name(kind)); }
  // Left out of the sum while it says nothing, as an older release leaves it out.
  void added(base::FeatureLevel, const char* name, const auto& field) {
    const size_t before = sum_.size();
    (*this)(name, field);
    if (base::is_unset(field)) sum_.cut(before);
  }
  void digested_last(const char* name, const auto& field) { (*this)(name, field); }
  void operator()(const char*, const base::Right& right) { word(base::right_name(right)); }
  void operator()(const char*, base::ProvenName<const std::string> proven) {
    text(base::is_unset(proven) ? std::string_view("") : proven.name);
  }
  void operator()(const char*, const std::vector<std::string>& lines);
  void operator()(const char*, Blob<const std::string> blob) { bytes(blob.bytes); }
  void operator()(const char*, const base::Secret& secret) { bytes(secret); }
  void operator()(const char*, const Ranges& ranges);
  void operator()(const char*, const std::vector<uint32_t>& numbers);
  void owner(const std::shared_ptr<const base::Owner>& owner);

 private:
  // What SQLite keeps of a parameter: a number, or the address and the size of a text.
  struct Binding {
    const char* address = nullptr;  // null: the parameter is NULL
    uint64_t number = 0;
  };
  struct Insert {
    Insert(Connection& db, const std::string& sql);
    Statement statement;
    std::vector<Binding> bindings;  // by the parameter's index
  };

  bool next_parameter_changes(const char* address, uint64_t number);
  static void bind_key(Statement& to, int index, uint64_t key) { to.bind(index, key); }
  static void bind_key(Statement& to, int index, std::string_view key) { to.bind_text(index, key); }
  Statement& eraser(size_t key_columns);
  void number(uint64_t value);
  void ascending_key(uint64_t key);
  void word(std::string_view value);  // static text
  void text(std::string_view value);
  void formatted(std::string value);
  void bytes(std::string_view value);

  Connection& db_;
  const char* const table_;
  ColumnList (*const columns_)();
  const RowKeys keys_;
  RowSum sum_;
  // Each is prepared at its first use: a file that is only looked at may lack columns.
  std::optional<Insert> put_one_, put_many_;
  std::optional<Statement> eraser_, ask_highest_;
  Insert* insert_ = nullptr;  // that is being bound
  size_t rows_missing_ = 0;   // until it can run
  int index_ = 0;
  bool is_key_next_ = false;  // of kAscending
  bool is_last_row_ = false;  // of those that come at once
  // Of the table and the bound rows. It is known until the last row.
  std::optional<int64_t> highest_key_;
  std::forward_list<std::string> formatted_;  // bound texts live until the statement has run
};

// INSERT of one type of row, used again and again.
template <class Row>
class RowWriter {
 public:
  explicit RowWriter(Connection& db, RowKeys keys = RowKeys::kMayRepeat)
      : writer_(db, Table<Row>::kName, &Columns::of<Row>, keys) {}

  void put(const Row& row) { put_all(std::span(&row, 1)); }
  void put_all(std::span<const Row> rows) { put_all(rows, std::identity()); }
  // `as_row` makes of each element a Row, or what has the same members. Its texts must be the
  // element's own, not copies.
  void put_all(const auto& elements, const auto& as_row) {
    size_t left = elements.size();
    for (const auto& element : elements) {
      const auto& row = as_row(element);
      writer_.begin_row(left--);
      Table<Row>::visit(writer_, row);
      writer_.end_row();
    }
  }
  void erase(const auto&... key) { writer_.erase(key...); }

 private:
  ColumnWriter writer_;
};

// Fills the fields of rows from the values of their columns.
class ColumnReader {
 public:
  ColumnReader(const char* table, OwnerPool& owners);
  ~ColumnReader();

  // False: the row fails its checksum and must not be used (P11).
  template <class Row>
  bool read(sqlite3_value** values, Row& row) {
    values_ = next_ = values;
    readable_ = true;
    Table<Row>::visit(*this, row);
    return sum_.take() == static_cast<uint64_t>(sqlite3_value_int64(*next_)) && readable_;
  }
  // The key of that row, for messages about a row that can't be used.
  std::string key() const;
  [[noreturn]] void fail(Connection& db) const;  // with such a message

  template <class Tag>
  void operator()(const char*, base::Id<Tag>& id) {
    id.value = number();
  }
  void operator()(const char*, uint64_t& value) { value = number(); }
  void operator()(const char*, uint32_t& value) { value = static_cast<uint32_t>(number()); }
  void operator()(const char*, uint8_t& value) { value = static_cast<uint8_t>(number()); }
  void operator()(const char*, bool& value) { value = number() != 0; }
  void operator()(const char*, std::string& value);
  void operator()(const char*, base::RareText& value) { value = base::RareText(text()); }
  void operator()(const char*, base::Mode& mode) {
    named(mode, base::Mode::kExclusive, base::mode_name);
  }
  void operator()(const char*, base::LockKind& kind) {
    named(kind, base::LockKind::kElection, base::kind_name);
  }
  void operator()(const char*, base::PolicyKind& kind) {
    named(kind, base::PolicyKind::kCapacity, base::policy_name);
  }
  void operator()(const char*, base::Right& right) {
    named(right, base::Right::kAdmin, base::right_name);
  }
  void operator()(const char*, base::EventType& type) {
    named(type, base::kLastEventType, base::event_type_name);
  }
  void operator()(const char* name, Blob<std::string> blob) { (*this)(name, blob.bytes); }
  void operator()(const char*, base::Secret& secret) {
    const std::string_view bytes = text();
    readable_ &= bytes.size() == base::kSecretBytes;
    secret = base::Secret(bytes);
  }
  void added(base::FeatureLevel, const char* name, auto&& field) {
    const size_t before = sum_.size();
    (*this)(name, field);
    if (base::is_unset(field)) sum_.cut(before);
  }
  void digested_last(const char* name, auto& field) { (*this)(name, field); }
  void operator()(const char*, base::ProvenName<std::string> proven);
  void operator()(const char*, std::vector<std::string>& lines);
  void operator()(const char*, Ranges& ranges) { readable_ &= parse_ranges(text(), ranges); }
  void operator()(const char*, std::vector<uint32_t>& numbers) {
    readable_ &= parse_numbers(text(), numbers);
  }
  void owner(std::shared_ptr<const base::Owner>& owner);

 private:
  // Of an enum's values up to `last`, the one with the name that is read.
  template <class Enum>
  void named(Enum& value, Enum last, const char* (*name_of)(Enum)) {
    const std::string_view name = text();
    for (int number = 0; number <= static_cast<int>(last); ++number) {
      value = static_cast<Enum>(number);
      if (name == name_of(value)) return;
    }
    readable_ = false;
  }
  uint64_t number();
  std::string_view text();

  const char* const table_;
  RowSum sum_;
  OwnerPool& owners_;
  base::Owner owner_;
  sqlite3_value** values_ = nullptr;
  sqlite3_value** next_ = nullptr;
  bool readable_ = true;
};

// SELECT of rows of one type: of all in the order of their key, if nothing else is said.
template <class Row>
class RowReader {
 public:
  RowReader(Connection& db, OwnerPool& owners, const std::string& which = "ORDER BY 1, 2")
      : statement_(db, select_statement(db, Table<Row>::kName, Columns::of<Row>()) + " " + which),
        values_(static_cast<size_t>(sqlite3_column_count(statement_.handle()))),
        reader_(Table<Row>::kName, owners) {}

  Statement& statement() { return statement_; }  // to bind what `which` asks for, and to reset it
  bool next() { return statement_.step(); }
  // The row that next() found, as ColumnReader::read().
  bool read(Row& row) {
    // No connection has a mutex, so SQLite allows to read these values as they are.
    int column = 0;
    for (auto& value : values_) value = sqlite3_column_value(statement_.handle(), column++);
    return reader_.read(values_.data(), row);
  }
  std::string key() const { return reader_.key(); }

 private:
  Statement statement_;
  std::vector<sqlite3_value*> values_;
  ColumnReader reader_;
};

// Calls take(row) for each row of a table, in the order of its tree, which is that of the key.
// `take` may move the row away. Throws kDamaged at a row that fails its checksum.
template <class Row>
void scan_table(Connection& db, OwnerPool& owners, const auto& take) {
  ColumnReader reader(Table<Row>::kName, owners);
  Row row;
  scan_values(db, Table<Row>::kName, Columns::of<Row>(), [&](sqlite3_value** values) {
    if (!reader.read(values, row)) reader.fail(db);
    take(row);
  });
}

}  // namespace holdfast::store
