#include "lockcore/store/row_codec.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <exception>

#include "lockcore/base/limits.h"

namespace holdfast::store {
namespace {

// One statement for several rows opens the table and finds its end only once.
constexpr size_t kRowsPerInsert = 32;

std::vector<std::string> column_names_in(Connection& db, std::string_view table) {
  Statement ask(db, fmt::format("SELECT name FROM pragma_table_info('{}')", table));
  std::vector<std::string> names;
  while (ask.step()) names.emplace_back(ask.bytes(0));
  return names;
}

bool lacks(const std::vector<std::string>& present, const Columns::Column& column) {
  return column.is_added && std::ranges::find(present, column.name) == present.end();
}

std::string added_definition(const Columns::Column& column) {
  return fmt::format("{} {} NOT NULL DEFAULT {}", column.name, column.type, column.fallback());
}

// A key of one number is the row's id. Other tables have no ids, and are ordered by their key.
std::string create_statement(std::string_view table, const ColumnList& columns,
                             size_t key_columns) {
  std::vector<std::string> parts, key;
  for (const Columns::Column& column : columns) {
    if (key.size() < key_columns) key.emplace_back(column.name);
    parts.push_back(column.is_added ? added_definition(column)
                                    : fmt::format("{} {} NOT NULL", column.name, column.type));
  }
  const bool has_ids = key_columns == 1 && columns.front().type == "INTEGER";
  return fmt::format("CREATE TABLE {} ({}, PRIMARY KEY ({})) STRICT{}", table,
                     fmt::join(parts, ", "), fmt::join(key, ", "),
                     has_ids ? "" : ", WITHOUT ROWID");
}

std::string insert_statement(std::string_view table, const ColumnList& columns, size_t rows,
                             RowKeys keys) {
  std::string names, marks;
  for (const Columns::Column& column : columns) {
    names.append(names.empty() ? "" : ", ").append(column.name);
    marks.append(marks.empty() ? "?" : ", ?");
  }
  std::string sql =
      fmt::format("INSERT OR {} INTO {} ({}) VALUES ({})",
                  keys == RowKeys::kAscending ? "IGNORE" : "REPLACE", table, names, marks);
  for (size_t row = 1; row < rows; ++row) sql.append(", (").append(marks).append(")");
  return sql;
}

std::string delete_statement(std::string_view table, const ColumnList& columns,
                             size_t key_columns) {
  std::string sql = fmt::format("DELETE FROM {}", table);
  for (size_t i = 0; i < key_columns; ++i) {
    sql.append(i == 0 ? " WHERE " : " AND ").append(columns[i].name).append(" = ?");
  }
  return sql;
}

std::string selected_values(Connection& db, std::string_view table, const ColumnList& columns) {
  const bool may_lack = std::ranges::any_of(columns, &Columns::Column::is_added);
  const auto present = may_lack ? column_names_in(db, table) : std::vector<std::string>();
  std::string values;
  for (const Columns::Column& column : columns) {
    values.append(values.empty() ? "" : ", ");
    values.append(lacks(present, column) ? column.fallback() : column.name);
  }
  return values;
}

// The aggregate function of SQL that scan_values() has called for each row, while this lives.
class TakeRow {
 public:
  static constexpr const char* kName = "take_row";

  TakeRow(Connection& db, const std::function<void(sqlite3_value**)>& take) : db_(db), take_(take) {
    const int code = sqlite3_create_function(db.handle(), kName, -1, kFlags, this, nullptr, on_row,
                                             [](sqlite3_context*) {});
    if (code != SQLITE_OK) db.fail(code);
  }
  ~TakeRow() {
    sqlite3_create_function(db_.handle(), kName, -1, kFlags, nullptr, nullptr, nullptr, nullptr);
  }
  TakeRow(const TakeRow&) = delete;
  TakeRow& operator=(const TakeRow&) = delete;

  void rethrow() const {
    if (thrown_) std::rethrow_exception(thrown_);
  }

 private:
  static constexpr int kFlags = SQLITE_UTF8 | SQLITE_DIRECTONLY;  // no file's schema may call it

  // An exception must not pass through SQLite.
  static void on_row(sqlite3_context* context, int, sqlite3_value** values) {
    TakeRow& self = *static_cast<TakeRow*>(sqlite3_user_data(context));
    try {
      self.take_(values);
    } catch (...) {
      self.thrown_ = std::current_exception();
      sqlite3_result_error_code(context, SQLITE_ABORT);
    }
  }

  Connection& db_;
  const std::function<void(sqlite3_value**)>& take_;
  std::exception_ptr thrown_;
};

std::string_view bytes_in(sqlite3_value* value) {
  const auto* data = static_cast<const char*>(sqlite3_value_blob(value));
  if (data == nullptr) return "";
  return {data, static_cast<size_t>(sqlite3_value_bytes(value))};
}

}  // namespace

void Columns::add(const char* name, std::string_view type, bool is_added) {
  list_.push_back({name, type, is_added});
}

bool has_table(Connection& db, std::string_view table) {
  return !column_names_in(db, table).empty();
}

void complete_table(Connection& db, std::string_view table, const ColumnList& columns,
                    size_t key_columns) {
  const std::vector<std::string> present = column_names_in(db, table);
  if (present.empty()) return db.exec(create_statement(table, columns, key_columns).c_str());
  for (const Columns::Column& column : columns) {
    if (!lacks(present, column)) continue;
    db.exec(fmt::format("ALTER TABLE {} ADD COLUMN {}", table, added_definition(column)).c_str());
  }
}

std::string select_statement(Connection& db, std::string_view table, const ColumnList& columns) {
  return fmt::format("SELECT {} FROM {}", selected_values(db, table, columns), table);
}

void scan_values(Connection& db, std::string_view table, const ColumnList& columns,
                 const std::function<void(sqlite3_value**)>& take) {
  const TakeRow function(db, take);
  const Statement scan(db, fmt::format("SELECT {}({}) FROM {} NOT INDEXED", TakeRow::kName,
                                       selected_values(db, table, columns), table));
  const int code = sqlite3_step(scan.handle());
  function.rethrow();
  if (code != SQLITE_ROW) db.fail(code);
}

std::string format_lines(const std::vector<std::string>& lines) {
  return lines.empty() ? std::string() : fmt::to_string(fmt::join(lines, "\n"));
}

std::vector<std::string> parse_lines(std::string_view text) {
  std::vector<std::string> lines;
  while (!text.empty()) {
    const size_t end = std::min(text.find('\n'), text.size());
    lines.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

std::string format_ranges(const Ranges& ranges) {
  std::string text;
  for (const auto& [low, high] : ranges) {
    if (!text.empty()) text += ' ';
    text += std::to_string(low) + '-' + std::to_string(high);
  }
  return text;
}

bool parse_ranges(std::string_view text, Ranges& ranges) {
  ranges.clear();
  const char* at = text.data();
  const char* const end = at + text.size();
  while (at != end) {
    std::pair<uint64_t, uint64_t> range;
    const auto low = std::from_chars(at, end, range.first);
    if (low.ec != std::errc{} || low.ptr == end || *low.ptr != '-') return false;
    const auto high = std::from_chars(low.ptr + 1, end, range.second);
    if (high.ec != std::errc{} || (high.ptr != end && *high.ptr != ' ')) return false;
    ranges.push_back(range);
    at = high.ptr == end ? end : high.ptr + 1;
  }
  return true;
}

// No run is longer than a hold's, so a damaged text can't stand for billions of numbers.
std::string format_numbers(const std::vector<uint32_t>& numbers) {
  constexpr size_t kShortestRun = 10;
  std::string text;
  for (size_t i = 0; i < numbers.size(); ++i) {
    size_t run = 1;
    while (run < base::kMaxNumberedPermits && i + run < numbers.size() &&
           numbers[i + run] == numbers[i] + run) {
      ++run;
    }
    text += (i == 0 ? "" : ",") + std::to_string(numbers[i]);
    if (run < kShortestRun) continue;
    i += run - 1;
    text += '-' + std::to_string(numbers[i]);
  }
  return text;
}

bool parse_numbers(std::string_view text, std::vector<uint32_t>& numbers) {
  numbers.clear();
  const char* const end = text.data() + text.size();
  for (const char* at = text.data(); at != end;) {
    uint32_t first = 0;
    auto read = std::from_chars(at, end, first);
    uint32_t last = first;
    if (read.ec == std::errc{} && read.ptr != end && *read.ptr == '-') {
      read = std::from_chars(read.ptr + 1, end, last);
    }
    if (read.ec != std::errc{} || (read.ptr != end && *read.ptr != ',')) return false;
    if (last < first || last - first >= base::kMaxNumberedPermits) return false;
    for (uint32_t i = 0; i <= last - first; ++i) numbers.push_back(first + i);
    at = read.ptr == end ? end : read.ptr + 1;
  }
  return true;
}

std::shared_ptr<const base::Owner> OwnerPool::intern(const base::Owner& owner) {
  if (last_ != nullptr && *last_ == owner) return last_;
  // A non-owning pointer is enough to look it up.
  const std::shared_ptr<const base::Owner> key(std::shared_ptr<void>{}, &owner);
  auto found = owners_.find(key);
  if (found == owners_.end()) {
    found = owners_.insert(std::make_shared<const base::Owner>(owner)).first;
  }
  last_ = *found;
  return last_;
}

// -- writing --------------------------------------------------------------------------------------

ColumnWriter::ColumnWriter(Connection& db, const char* table, ColumnList (*columns)(), RowKeys keys)
    : db_(db), table_(table), columns_(columns), keys_(keys), sum_(table) {}

ColumnWriter::~ColumnWriter() = default;

ColumnWriter::Insert::Insert(Connection& db, const std::string& sql)
    : statement(db, sql),
      bindings(1 + static_cast<size_t>(sqlite3_bind_parameter_count(statement.handle()))) {}

// A statement keeps its parameters, and most columns are as they were in its last run. Only an
// empty or static text may stay bound: another may be a new one at the old one's address.
inline bool ColumnWriter::next_parameter_changes(const char* address, uint64_t number) {
  Binding& binding = insert_->bindings[++index_];
  if (binding.number == number && binding.address == address) return false;
  binding = {address, number};
  return true;
}

void ColumnWriter::begin_row(size_t rows_left) {
  is_key_next_ = keys_ == RowKeys::kAscending;
  is_last_row_ = rows_left == 1;
  if (rows_missing_ != 0) return;
  const size_t rows = rows_left >= kRowsPerInsert ? kRowsPerInsert : 1;
  std::optional<Insert>& insert = rows == 1 ? put_one_ : put_many_;
  if (!insert) insert.emplace(db_, insert_statement(table_, columns_(), rows, keys_));
  insert_ = &*insert;
  rows_missing_ = rows;
  index_ = 0;
}

void ColumnWriter::end_row() {
  insert_->statement.bind(++index_, sum_.take());
  if (--rows_missing_ != 0) return;
  insert_->statement.run();
  formatted_.clear();
}

Statement& ColumnWriter::eraser(size_t key_columns) {
  if (!eraser_) eraser_.emplace(db_, delete_statement(table_, columns_(), key_columns));
  return *eraser_;
}

void ColumnWriter::operator()(const char*, const std::vector<std::string>& lines) {
  lines.empty() ? text("") : formatted(format_lines(lines));
}

void ColumnWriter::operator()(const char*, const Ranges& ranges) {
  ranges.empty() ? text("") : formatted(format_ranges(ranges));
}

void ColumnWriter::operator()(const char*, const std::vector<uint32_t>& numbers) {
  numbers.empty() ? text("") : formatted(format_numbers(numbers));
}

void ColumnWriter::owner(const std::shared_ptr<const base::Owner>& owner) {
  static const base::Owner kNobody;
  base::OwnerColumns::visit(*this, owner ? *owner : kNobody);
}

// For NULL, SQLite takes the highest key plus one, and appends the row without a search.
[[gnu::noinline]] void ColumnWriter::ascending_key(uint64_t key) {
  is_key_next_ = false;
  if (!highest_key_) {
    if (!ask_highest_) ask_highest_.emplace(db_, fmt::format("SELECT max(rowid) FROM {}", table_));
    ask_highest_->step();
    highest_key_ = static_cast<int64_t>(ask_highest_->number(0));
    ask_highest_->reset();
  }
  const auto row_id = static_cast<int64_t>(key);
  if (row_id > 1 && row_id - 1 == *highest_key_) {
    if (next_parameter_changes(nullptr, 0)) insert_->statement.bind_null(index_);
  } else if (next_parameter_changes("", key)) {
    insert_->statement.bind(index_, key);
  }
  highest_key_ = std::max(*highest_key_, row_id);
  if (is_last_row_) highest_key_.reset();  // rows may be deleted before the next one comes
}

// These run for every column. In a unit as large as the store, gcc inlines little by itself.
[[gnu::flatten]] void ColumnWriter::number(uint64_t value) {
  sum_.add(value);
  if (is_key_next_) return ascending_key(value);
  if (next_parameter_changes("", value)) insert_->statement.bind(index_, value);
}

[[gnu::flatten]] void ColumnWriter::word(std::string_view value) {
  sum_.add(value);
  if (next_parameter_changes(value.data(), value.size())) {
    insert_->statement.bind_text(index_, value);
  }
}

[[gnu::flatten]] void ColumnWriter::text(std::string_view value) {
  sum_.add(value);
  if (value.empty()) value = "";
  if (next_parameter_changes(value.data(), value.size()) || !value.empty()) {
    insert_->statement.bind_text(index_, value);
  }
}

void ColumnWriter::formatted(std::string value) {
  text(formatted_.emplace_front(std::move(value)));
}

[[gnu::flatten]] void ColumnWriter::bytes(std::string_view value) {
  sum_.add(value);
  if (value.empty()) value = "";
  if (next_parameter_changes(value.data(), value.size()) || !value.empty()) {
    insert_->statement.bind_blob(index_, value);
  }
}

// -- reading --------------------------------------------------------------------------------------

ColumnReader::ColumnReader(const char* table, OwnerPool& owners)
    : table_(table), sum_(table), owners_(owners) {}

ColumnReader::~ColumnReader() = default;

std::string ColumnReader::key() const {
  return std::string(bytes_in(values_[0]));
}

void ColumnReader::fail(Connection& db) const {
  db.fail(StoreError::Kind::kDamaged,
          fmt::format("table `{}`: the row with key {} fails its checksum", table_, key()),
          kReplaceAdvice);
}

// Most texts are empty, or the same as in the row before.
void ColumnReader::operator()(const char*, std::string& value) {
  if (const std::string_view read = text(); read != value) value = read;
}

void ColumnReader::operator()(const char*, base::ProvenName<std::string> proven) {
  const std::string_view read = text();
  const std::string_view name = read.empty() ? base::kAnybody : read;
  if (name != proven.name) proven.name = name;
}

void ColumnReader::operator()(const char*, std::vector<std::string>& lines) {
  lines = parse_lines(text());
}

void ColumnReader::owner(std::shared_ptr<const base::Owner>& owner) {
  base::OwnerColumns::visit(*this, owner_);
  owner = owners_.intern(owner_);
}

uint64_t ColumnReader::number() {
  const auto value = static_cast<uint64_t>(sqlite3_value_int64(*next_++));
  sum_.add(value);
  return value;
}

std::string_view ColumnReader::text() {
  const std::string_view value = bytes_in(*next_++);
  sum_.add(value);
  return value;
}

}  // namespace holdfast::store
