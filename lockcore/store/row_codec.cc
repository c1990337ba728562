#include "lockcore/store/row_codec.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "lockcore/base/limits.h"

namespace holdfast::store {
namespace {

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
    if (key.size() < key_columns) key.push_back(column.name);
    parts.push_back(column.is_added ? added_definition(column)
                                    : fmt::format("{} {} NOT NULL", column.name, column.type));
  }
  const bool has_ids = key_columns == 1 && columns.front().type == "INTEGER";
  return fmt::format("CREATE TABLE {} ({}, PRIMARY KEY ({})) STRICT{}", table,
                     fmt::join(parts, ", "), fmt::join(key, ", "),
                     has_ids ? "" : ", WITHOUT ROWID");
}

}  // namespace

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

std::string insert_statement(std::string_view table, const ColumnList& columns) {
  std::vector<std::string> names;
  for (const Columns::Column& column : columns) names.push_back(column.name);
  const std::vector<char> marks(columns.size(), '?');
  return fmt::format("INSERT OR REPLACE INTO {} ({}) VALUES ({})", table, fmt::join(names, ", "),
                     fmt::join(marks, ", "));
}

std::string select_statement(Connection& db, std::string_view table, const ColumnList& columns) {
  const bool may_lack = std::ranges::any_of(columns, &Columns::Column::is_added);
  const auto present = may_lack ? column_names_in(db, table) : std::vector<std::string>();
  std::vector<std::string> values;
  for (const Columns::Column& column : columns) {
    values.push_back(lacks(present, column) ? std::string(column.fallback()) : column.name);
  }
  return fmt::format("SELECT {} FROM {}", fmt::join(values, ", "), table);
}

std::string delete_statement(std::string_view table, const ColumnList& columns,
                             size_t key_columns) {
  std::vector<std::string> conditions;
  for (size_t i = 0; i < key_columns; ++i) conditions.push_back(columns[i].name + " = ?");
  return fmt::format("DELETE FROM {} WHERE {}", table, fmt::join(conditions, " AND "));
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
  // A non-owning pointer is enough to look it up.
  const std::shared_ptr<const base::Owner> key(std::shared_ptr<void>{}, &owner);
  const auto found = owners_.find(key);
  if (found != owners_.end()) return *found;
  return *owners_.insert(std::make_shared<const base::Owner>(owner)).first;
}

}  // namespace holdfast::store
