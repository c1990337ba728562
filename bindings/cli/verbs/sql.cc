// lockctl sql: a question to the record, in SQL.
#include <algorithm>
#include <cmath>
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

// Above the 10 s after which a node aborts a query (lockcore/store/sql_guard.h), so that the user
// sees that limit instead of a timeout.
constexpr std::chrono::seconds kSqlTimeout{15};

std::string cell_text(const SqlValue& value) {
  if (const auto* number = std::get_if<int64_t>(&value)) return std::to_string(*number);
  if (const auto* real = std::get_if<double>(&value)) {
    char text[32];
    snprintf(text, sizeof text, "%.15g", *real);
    return text;
  }
  if (const auto* text = std::get_if<std::string>(&value)) return *text;
  if (const auto* blob = std::get_if<std::vector<unsigned char>>(&value)) {
    std::string text = "x'";
    for (const unsigned char byte : *blob) {
      constexpr char kDigits[] = "0123456789abcdef";
      text += {kDigits[byte >> 4], kDigits[byte & 15]};
    }
    return text + "'";
  }
  return "";
}

// The other verbs read a lease's id as hex, so they would take this number for another lease.
bool has_decimal_lease(const SqlRows& found) {
  const auto column = std::ranges::find(found.columns, "lease");
  if (column == found.columns.end()) return false;
  const auto index = static_cast<size_t>(column - found.columns.begin());
  return std::ranges::any_of(found.rows, [index](const std::vector<SqlValue>& row) {
    const auto* number = std::get_if<int64_t>(&row[index]);
    return number != nullptr && *number > 9;
  });
}

struct SqlArgs {
  std::string query;
  bool stale = false;
};

SqlRows rows_of(Context& context, const SqlArgs& options) {
  try {
    Cell cell = context.connect_with_default_timeout(kSqlTimeout);
    return cell.sql(options.query, {.stale = options.stale});
  } catch (const Error& error) {
    if (options.stale || exit_code_of(error) != kExitUnreachable) throw;
    throw Error(error.code(),
                std::string(error.what()) + "; to query a node without a leader, use --stale",
                error.detail());
  }
}

int sql(Context& context, const SqlArgs& options) {
  const SqlRows found = rows_of(context, options);
  if (context.globals.json) {
    for (const auto& row : found.rows) context.out.line(to_json(found.columns, row));
  } else {
    context.out.page();
    Table table(found.columns);
    for (const auto& row : found.rows) {
      std::vector<std::string> cells;
      for (const SqlValue& value : row) cells.push_back(cell_text(value));
      table.row(std::move(cells));
    }
    table.print(context.out);
  }
  if (has_decimal_lease(found)) {
    context.out.flush();
    note_unless_quiet(context,
                      "these lease IDs are decimal, but other commands expect hex: select from "
                      "shown_leases, shown_holds and so on, or use printf('%x', lease)");
  }
  if (found.more) {
    context.out.flush();
    note(context, "there is more: the result was truncated after " +
                      std::to_string(found.rows.size()) + " rows");
  }
  return kExitDone;
}

}  // namespace

void add_sql(Verbs& verbs) {
  auto options = std::make_shared<SqlArgs>();
  CLI::App* app = verbs.add(
      "sql", "Query a node's database in SQL",
      "Runs one read-only SELECT on the first reachable node that has a leader;\n"
      "choose the node with --endpoints. The tables are leases, locks, holds, waiters,\n"
      "keys, events, client, event_owner and meta. Secrets read as NULL. -o json prints one\n"
      "object per row, with integers as strings. A query may take 10s, and --timeout\n"
      "defaults to 15s.\n\n"
      "The tables store lease IDs as decimal numbers, and values as blobs. The views\n"
      "shown_leases, shown_locks, shown_holds, shown_waiters, shown_keys and shown_events\n"
      "have IDs in hex and values as text, like other commands. To convert them yourself,\n"
      "use printf('%x', lease) and CAST(value AS TEXT).\n"
      "\nExamples:\n"
      "  lockctl sql \"SELECT lease, reason FROM shown_leases WHERE user = 'ci'\"\n"
      "  lockctl sql \"SELECT lock, count(*) FROM waiters GROUP BY lock\"\n"
      "  lockctl sql \"SELECT name, sql FROM sqlite_schema\"");
  add_text(app, "QUERY", options->query, "The SELECT statement").required();
  add_flag(app, "--stale", options->stale,
           "Accept possibly stale rows from a node that has no leader");
  verbs.on(app, [options](Context& context) { return sql(context, *options); });
}

}  // namespace holdfast::cli
