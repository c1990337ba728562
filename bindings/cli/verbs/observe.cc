// lockctl observe: who leads, and who comes next.
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/people.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/wait/outage_notice.h"

namespace holdfast::cli {
namespace {

std::string line_of(const std::optional<Leader>& leader) {
  if (!leader) return "vacant";
  std::string text = "leader, token " + std::to_string(leader->token);
  if (!leader->value.empty()) text += ", value " + printable(leader->value);
  return text + ", " + printable(where(leader->owner) + " " + who(leader->owner));
}

}  // namespace

void add_observe(Verbs& verbs) {
  auto name = std::make_shared<std::string>();
  CLI::App* app = verbs.add(
      "observe", "Print an election's leader, and then each change",
      "Prints one line for the current leader, and one whenever the leader or its value\n"
      "changes. -o json prints one object per line, with the fields name and leader (null\n"
      "if there is none).\n"
      "\nExample:\n"
      "  lockctl observe jobs/scheduler");
  add_name(app, *name, "The name of the election");
  verbs.on(app, [name](Context& context) {
    Cell cell = context.connect();
    Observer observer = cell.observe(*name);
    OutageNotice outages(context, cell);
    while (const auto term = outages.next(observer)) {
      context.out.line(context.globals.json ? to_json(*name, term->leader) : line_of(term->leader));
      context.out.flush();
    }
    return kExitDone;
  });
}

}  // namespace holdfast::cli
