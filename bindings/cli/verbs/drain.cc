// lockctl drain: an admin keeps locks from being granted, and lets them go again.
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

struct DrainArgs {
  std::optional<std::string> prefix;
  std::string reason;
  bool end = false;
  bool list = false;
};

int list(Context& context) {
  const std::vector<Drain> drains = context.connect().drains();
  if (context.globals.json) {
    for (const Drain& drain : drains) context.out.line(to_json(drain));
    return kExitDone;
  }
  Table table({"PREFIX", "SINCE", "REASON", "BY"});
  for (const Drain& drain : drains) {
    table.row({shown_name(drain.prefix), format_duration(drain.age), drain.reason, drain.by});
  }
  table.print(context.out);
  return kExitDone;
}

int drain(Context& context, const DrainArgs& options) {
  if (options.list) {
    if (options.prefix || options.end)
      throw UsageError("--ls can't be combined with PREFIX or --end");
    return list(context);
  }
  if (!options.prefix)
    throw UsageError(
        "a PREFIX is missing: specify the prefix to drain, or use --ls to list drains");
  Cell cell = context.connect();
  if (options.end) {
    if (cell.undrain(*options.prefix)) return kExitDone;
    if (!context.globals.quiet) {
      context.complain("notHeld", "'" + *options.prefix + "' is not being drained");
    }
    return kExitNo;
  }
  if (options.reason.empty())
    throw UsageError("--reason is missing: it is told to waiting clients, to explain the drain");
  cell.drain(*options.prefix, options.reason);
  // Also with -q: an unset variable in a script gives this prefix.
  if (options.prefix->empty()) {
    note(context,
         "warning: the prefix is empty, so this drains the whole "
         "cell; to undo it: lockctl drain --end ''");
  }
  warn_about_prefix(context, *options.prefix, "this drains every lock");
  return kExitDone;
}

}  // namespace

void add_drain(Verbs& verbs) {
  auto options = std::make_shared<DrainArgs>();
  CLI::App* app =
      verbs.add("drain", "Stop granting locks under a prefix",
                "Holders keep their locks. Non-blocking acquires fail. Waiters keep waiting, and\n"
                "are served in order after --end. A holder that upgrades its lock mode waits as\n"
                "well. The --reason text is shown to waiters, and recorded in the history with\n"
                "your name.\n"
                "\nPREFIX is compared as a plain string, so rig1 also drains rig10. To drain only\n"
                "the locks under rig1/, include the slash.\n"
                "\nExample:\n"
                "  lockctl drain billing/ --reason 'moving to new disks'\n"
                "  lockctl drain --end billing/");
  add_prefix(app, options->prefix, "A prefix of lock names; '' is the whole cell");
  add_reason(app, options->reason,
             "The reason, which is shown to waiters and recorded in the history");
  add_flag(app, "--end", options->end,
           "Resume granting locks; exit 1 if PREFIX was not being drained");
  add_flag(app, "--ls", options->list, "List the prefixes that are being drained");
  verbs.on(app, [options](Context& context) { return drain(context, *options); });
}

}  // namespace holdfast::cli
