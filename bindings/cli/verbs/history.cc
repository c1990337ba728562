// lockctl history: what happened, from the record; with -f, also what happens from then on.
#include <algorithm>
#include <charconv>
#include <memory>
#include <utility>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/events.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/wait/outage_notice.h"
#include "bindings/cli/wait/past_revision.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/validate.h"
#include "rpc/typed_text.h"

namespace holdfast::cli {
namespace {

struct HistoryArgs {
  std::optional<std::string> lock;
  std::string since;
  bool follow = false;
};

// The cell selects events by their age. Its wall clock may be ahead of ours, so we ask for so much
// more, and select by their times here.
constexpr std::chrono::hours kClockAllowance{1};

// A number alone is a revision, as the help says; a span of time has a unit. Returns the unix ms
// before which events are left out.
int64_t set_since(EventsQuery& query, const std::string& typed) {
  if (typed.empty()) return INT64_MIN;
  const std::string since(rpc::strip_space(typed));
  uint64_t revision = 0;
  const char* end = since.data() + since.size();
  const auto [stop, error] = std::from_chars(since.data(), end, revision);
  if (error == std::errc() && stop == end) {
    query.after = revision == 0 ? 0 : revision - 1;
    return INT64_MIN;
  }
  if (const auto moment = parse_time(since)) {
    const milliseconds age(wall_now_ms() - *moment);
    if (age.count() < 0) throw UsageError("--since " + format_time(*moment) + " is in the future");
    query.max_age = age + kClockAllowance;
    return *moment;
  }
  if (is_too_long_duration(since)) {
    throw UsageError("--since '" + printable(since) + "' is not a duration " + kAnyDuration);
  }
  const auto age = parse_duration(since);
  if (!age || age->count() == 0) {
    throw UsageError("--since '" + printable(since) +
                     "' is neither a revision, such as 1234, nor a duration, such as 2h, nor a "
                     "time, such as 2026-12-26 or 2026-12-26T14:00:00+01:00");
  }
  query.max_age = *age;
  return INT64_MIN;
}

void print(Context& context, const Event& event) {
  context.out.line(context.globals.json ? to_json(event) : event_line(context.out, event));
}

int history(Context& context, const HistoryArgs& options) {
  EventsQuery query;
  if (options.lock == "") throw UsageError("LOCK is empty; omit it to show all events");
  query.name = options.lock.value_or("");
  // No name ends with a slash, so that can only be a prefix.
  query.exact = options.lock && !options.lock->ends_with('/');
  const int64_t since_ms = set_since(query, options.since);
  Cell cell = context.connect();
  if (query.after != 0) require_reached(cell, query, "--since", query.after + 1);
  if (!context.globals.json && !options.follow) context.out.page();
  // The heading waits for the cell's first answer, which may be a refusal.
  bool needs_heading = !context.globals.json && terminal_columns();
  const auto print_heading = [&] {
    if (std::exchange(needs_heading, false)) context.out.line(event_heading(context.out));
  };
  const uint64_t end = cell.read_history(
      query,
      [&](const Event& event) {
        print_heading();
        if (event.at_ms >= since_ms) print(context, event);
      },
      [&] { note(context, "some events in this range are no longer kept in the history"); });
  print_heading();
  if (!options.follow) return kExitDone;
  context.out.flush();
  Watch watch = cell.watch(query.name, end + 1, query.exact);
  OutageNotice outages(context, cell);
  while (const auto event = outages.next(watch)) {
    print(context, *event);
    context.out.flush();
  }
  return kExitDone;
}

}  // namespace

void add_history(Verbs& verbs) {
  auto options = std::make_shared<HistoryArgs>();
  CLI::App* app = verbs.add(
      "history", "Show past events of locks, keys and leases",
      "The columns are revision, time, event type, lock or key (or lease), token, host and\n"
      "user, and details. The cell keeps at most 1 000 000 events, 1 GiB and 7 days. -o\n"
      "json prints one object per line. -f exits 76 if the cell is restored or replaced.\n"
      "\nExamples:\n"
      "  lockctl history billing/ledger\n"
      "  lockctl history jobs/ --since 2h\n"
      "  lockctl history --since 2025-12-26T14:00:00+01:00\n"
      "  lockctl history billing/ledger --since 1234 -f");
  add_text(app, "LOCK", options->lock,
           "Show only this lock or key; with a trailing /, everything under that prefix");
  add_text(app, "--since", options->since,
           "Start at this revision, this long ago (2h), or at this date and time (local, "
           "if it has no zone)")
      .type_name("REV|DUR|TIME");
  add_flag(app, "-f,--follow", options->follow, "Continue to print new events");
  verbs.on(app, [options](Context& context) { return history(context, *options); });
}

}  // namespace holdfast::cli
