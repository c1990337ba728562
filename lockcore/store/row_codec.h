// Rows of state.db to statements and back, by the column lists of base/row_fields.h.
//
// RowWriter binds every column and its checksum; RowReader reads them and says whether the checksum
// holds; both see the same columns in the same order, so what one writes the other checks.
#pragma once

#include <charconv>
#include <memory>
#include <optional>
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
};

// Collects a table's columns: lease, client, ttl_ms, ..., sum.
class Columns {
 public:
  struct Column {
    std::string name;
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

  void operator()(const char* name, const auto& field) { list_.push_back({name, type_of(field)}); }
  void digested_last(const char* name, const auto& field) { (*this)(name, field); }
  void added(base::FeatureLevel, const char* name, const auto& field) {
    list_.push_back({name, type_of(field), true});
  }
  void owner(const std::shared_ptr<const base::Owner>&) {
    const base::Owner none;
    base::OwnerColumns::visit(*this, none);
  }

 private:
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
std::string insert_statement(std::string_view table, const ColumnList& columns);
// Columns that the file lacks read as their defaults.
std::string select_statement(Connection& db, std::string_view table, const ColumnList& columns);
std::string delete_statement(std::string_view table, const ColumnList& columns, size_t key_columns);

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

// INSERT OR REPLACE of one type of row, used again and again.
template <class Row>
class RowWriter {
 public:
  explicit RowWriter(Connection& db) : db_(db), sum_(Table<Row>::kName) {}

  // `row`: a Row, or what has the same members.
  template <class Like = Row>
  void put(const Like& row) {
    // Not before: a file that is only looked at may lack columns.
    if (!statement_)
      statement_.emplace(db_, insert_statement(Table<Row>::kName, Columns::of<Row>()));
    index_ = 0;
    Table<Row>::visit(*this, row);
    statement_->bind(++index_, sum_.take());
    statement_->run();
  }
  // Deletes the row that has these values in its key columns.
  void erase(const auto&... key) {
    if (!eraser_) {
      eraser_.emplace(db_, delete_statement(Table<Row>::kName, Columns::of<Row>(), sizeof...(key)));
    }
    int index = 0;
    (bind_key(++index, key), ...);
    eraser_->run();
  }

  template <class Tag>
  void operator()(const char*, const base::Id<Tag>& id) {
    number(id.value);
  }
  void operator()(const char*, const uint64_t& value) { number(value); }
  void operator()(const char*, const uint32_t& value) { number(value); }
  void operator()(const char*, const bool& value) { number(value); }
  void operator()(const char*, const std::string& value) { text(value); }
  void operator()(const char*, std::string_view value) { text(value); }
  void operator()(const char*, const base::EventType& type) { text(base::event_type_name(type)); }
  void operator()(const char*, const base::Mode& mode) { text(base::mode_name(mode)); }
  void operator()(const char*, const base::LockKind& kind) { text(base::kind_name(kind)); }
  void operator()(const char*, const base::PolicyKind& kind) { text(base::policy_name(kind)); }
  // Left out of the sum while it says nothing, as an older release leaves it out.
  void added(base::FeatureLevel, const char* name, const auto& field) {
    const size_t before = sum_.size();
    (*this)(name, field);
    if (base::is_unset(field)) sum_.cut(before);
  }
  void digested_last(const char* name, const auto& field) { (*this)(name, field); }
  void operator()(const char*, const base::Right& right) { text(base::right_name(right)); }
  void operator()(const char*, base::ProvenName<const std::string> proven) {
    text(base::is_unset(proven) ? std::string_view("") : proven.name);
  }
  void operator()(const char*, const std::vector<std::string>& lines) {
    list_ = format_lines(lines);
    text(list_);
  }
  void operator()(const char*, Blob<const std::string> blob) { bytes(blob.bytes); }
  void operator()(const char*, const base::Secret& secret) { bytes(secret); }
  void operator()(const char*, const Ranges& ranges) {
    ranges_ = format_ranges(ranges);
    text(ranges_);
  }
  void operator()(const char*, const std::vector<uint32_t>& numbers) {
    numbers_ = format_numbers(numbers);
    text(numbers_);
  }
  void owner(const std::shared_ptr<const base::Owner>& owner) {
    static const base::Owner kNobody;
    base::OwnerColumns::visit(*this, owner ? *owner : kNobody);
  }

 private:
  void bind_key(int index, uint64_t value) { eraser_->bind(index, value); }
  void bind_key(int index, std::string_view value) { eraser_->bind_text(index, value); }
  void number(uint64_t value) {
    sum_.add(value);
    statement_->bind(++index_, value);
  }
  void text(std::string_view value) {
    sum_.add(value);
    statement_->bind_text(++index_, value);
  }
  void bytes(std::string_view value) {
    sum_.add(value);
    statement_->bind_blob(++index_, value);
  }

  Connection& db_;
  RowSum sum_;
  std::optional<Statement> statement_;
  std::optional<Statement> eraser_;
  int index_ = 0;
  std::string ranges_, list_, numbers_;  // bound texts live until the statement has run
};

// SELECT of rows of one type: of all in the order of their key, if nothing else is said.
template <class Row>
class RowReader {
 public:
  RowReader(Connection& db, OwnerPool& owners, const std::string& which = "ORDER BY 1, 2")
      : sum_(Table<Row>::kName),
        statement_(db, select_statement(db, Table<Row>::kName, Columns::of<Row>()) + " " + which),
        owners_(owners) {}

  Statement& statement() { return statement_; }  // to bind what `which` asks for, and to reset it
  bool next() { return statement_.step(); }
  // The row that next() found. False: it fails its checksum and must not be used (P11).
  bool read(Row& row) {
    column_ = 0;
    readable_ = true;
    Table<Row>::visit(*this, row);
    return sum_.take() == statement_.number(column_) && readable_;
  }
  // The row's key, for messages about a row that can't be used.
  std::string key() const { return std::string(statement_.bytes(0)); }

  template <class Tag>
  void operator()(const char*, base::Id<Tag>& id) {
    id.value = number();
  }
  void operator()(const char*, uint64_t& value) { value = number(); }
  void operator()(const char*, uint32_t& value) { value = static_cast<uint32_t>(number()); }
  void operator()(const char*, bool& value) { value = number() != 0; }
  void operator()(const char*, std::string& value) { value = text(); }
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
  void operator()(const char*, Blob<std::string> blob) { blob.bytes = text(); }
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
  void operator()(const char*, base::ProvenName<std::string> proven) {
    const std::string_view name = text();
    proven.name = name.empty() ? base::kAnybody : name;
  }
  void operator()(const char*, std::vector<std::string>& lines) { lines = parse_lines(text()); }
  void operator()(const char*, Ranges& ranges) { readable_ &= parse_ranges(text(), ranges); }
  void operator()(const char*, std::vector<uint32_t>& numbers) {
    readable_ &= parse_numbers(text(), numbers);
  }
  void owner(std::shared_ptr<const base::Owner>& owner) {
    base::OwnerColumns::visit(*this, owner_);
    owner = owners_.intern(owner_);
  }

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
  uint64_t number() {
    const uint64_t value = statement_.number(column_++);
    sum_.add(value);
    return value;
  }
  std::string_view text() {
    const std::string_view value = statement_.bytes(column_++);
    sum_.add(value);
    return value;
  }

  RowSum sum_;
  Statement statement_;
  OwnerPool& owners_;
  base::Owner owner_;
  int column_ = 0;
  bool readable_ = true;
};

}  // namespace holdfast::store
