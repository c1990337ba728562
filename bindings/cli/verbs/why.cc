// lockctl why: who is in the way, and who is in their way.
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

struct WhyArgs {
  std::string lock;
  std::optional<std::string> lease;
};

int why(Context& context, const WhyArgs& options) {
  if (options.lock.empty() == !options.lease) {
    throw UsageError("name either a lock or, with --lease, a lease");
  }
  Cell cell = context.connect();
  const Why told = options.lease ? cell.why_lease(*options.lease) : cell.why(options.lock);
  if (context.globals.json) {
    context.out.line(to_json(told));
  } else {
    for (const std::string& line : lines_of(told)) context.out.line(line);
  }
  return kExitDone;
}

}  // namespace

void add_why(Verbs& verbs) {
  auto options = std::make_shared<WhyArgs>();
  CLI::App* app =
      verbs.add("why", "Show who is blocking a lock or a lease",
                "Lists each blocking holder and waiter, with its age and reason. If a holder,\n"
                "or a `lockctl run` nested in it, is waiting for another lock, the blockers of\n"
                "that lock are listed too, below the nested jobs that lead to them.\n"
                "\nExamples:\n"
                "  lockctl why billing/ledger\n"
                "  lockctl why --lease 00000000000004d2");
  add_name(app, options->lock, "The name of the lock").required(false);
  add_text(app, "--lease", options->lease,
           "Show the blockers of every lock that this lease, or a job nested in it, is waiting for")
      .type_name("ID");
  verbs.on(app, [options](Context& context) { return why(context, *options); });
}

}  // namespace holdfast::cli
