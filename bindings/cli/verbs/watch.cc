// lockctl watch: events as they happen; with -- CMD, CMD once for each.
#include <cstdlib>
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/events.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/verbs/watch_handler.h"
#include "bindings/cli/wait/outage_notice.h"
#include "bindings/cli/wait/past_revision.h"

namespace holdfast::cli {
namespace {

struct WatchArgs {
  std::string prefix;
  uint64_t from = 0;  // 0: from now on
};

int watch(Context& context, const WatchArgs& options) {
  if (!context.command.empty()) {
    // The library has no thread yet that could read the environment meanwhile.
    for (const auto& [name, value] : context.cell_variables())
      setenv(name.c_str(), value.c_str(), 1);
  }
  Cell cell = context.connect();
  if (options.from > 1) require_reached(cell, {.name = options.prefix}, "--from", options.from);
  Watch events =
      options.from == 0 ? cell.watch(options.prefix) : cell.watch(options.prefix, options.from);
  context.verbose("watching from revision " + std::to_string(events.revision() + 1));
  OutageNotice outages(context, cell);
  while (const auto event = outages.next(events)) {
    if (context.command.empty()) {
      context.out.line(context.globals.json ? to_json(*event) : event_line(context.out, *event));
      context.out.flush();
      continue;
    }
    const int status = run_handler(context, to_json(*event) + "\n");
    if (status != 0) {
      note(context, context.command[0] + " ended with " + std::to_string(status) + " at revision " +
                        std::to_string(event->revision));
    }
  }
  return kExitDone;
}

}  // namespace

void add_watch(Verbs& verbs) {
  auto options = std::make_shared<WatchArgs>();
  CLI::App* app = verbs.add(
      "watch", "Show events as they happen, or run a command for each",
      "Prints each event of the locks and keys under PREFIX exactly once and in order,\n"
      "even across reconnections and leader changes. -o json prints one object per\n"
      "line. If --from is older than the retained history, or if the cell has been\n"
      "restored or replaced, lockctl fails with exit status 76.\n"
      "\nCMD runs once per event, sequentially, and receives the event as a line of JSON\n"
      "on stdin. If CMD fails, lockctl reports the failure and continues. When lockctl\n"
      "is stopped, a running CMD and its descendants get SIGTERM, and SIGKILL 2s later.\n"
      "\nExamples:\n"
      "  lockctl watch billing/\n"
      "  lockctl watch billing/ --from 1234 -o json\n"
      "  lockctl watch jobs/ -- jq -r '.type + \" \" + .name'");
  add_prefix(app, options->prefix, "Watch only locks and keys with this prefix").required();
  add_count(app, "--from", options->from, 1, ~uint64_t{0} >> 1,
            "Start at this revision (inclusive)")
      .type_name("REV");
  verbs.on(app, [options](Context& context) { return watch(context, *options); });
}

}  // namespace holdfast::cli
