// lockctl ls: the locks that have holders or waiters.
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/text/people.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

void print_table(Output& out, const std::vector<LockInfo>& locks) {
  Table table({"LOCK", "MODE", "HOLDERS", "WAITERS", "TOKEN", "HELD", "WHERE", "WHO"});
  for (const LockInfo& lock : locks) {
    std::vector<std::string> row = {shown_name(lock.name), lock.mode,
                                    std::to_string(lock.holder_count),
                                    std::to_string(lock.waiter_count)};
    if (lock.holders.empty()) {
      row.resize(8);
    } else {
      const Holder& first = lock.holders.front();
      row.insert(row.end(), {std::to_string(first.token), format_duration(first.age), where(first),
                             who(first.owner)});
    }
    table.row(std::move(row));
  }
  table.print(out);
}

}  // namespace

void add_ls(Verbs& verbs) {
  auto prefix = std::make_shared<std::string>();
  CLI::App* app = verbs.add(
      "ls", "List locks that are held or waited for",
      "The token, age and owner are those of the first holder. -o json prints one object\n"
      "per line.\n"
      "\nExample:\n"
      "  lockctl ls billing/");
  add_prefix(app, *prefix, "List only locks with this prefix");
  verbs.on(app, [prefix](Context& context) {
    const std::vector<LockInfo> locks = context.connect().locks(*prefix);
    if (context.globals.json) {
      for (const LockInfo& lock : locks) context.out.line(to_json(lock));
      return kExitDone;
    }
    context.out.page();
    print_table(context.out, locks);
    return kExitDone;
  });
}

}  // namespace holdfast::cli
