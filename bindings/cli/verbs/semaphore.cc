// lockctl semaphore: lets an administrator set a semaphore's capacity, even while it is in use.
#include <limits>
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

void add_capacity_set(Verbs& verbs, CLI::App* group) {
  struct Options {
    std::string name;
    uint64_t capacity = 0;
    std::string reason;
  };
  auto options = std::make_shared<Options>();
  CLI::App* app = verbs.add_under(
      group, "set", "Set the capacity, overriding the one that the clients specify",
      "Raising the capacity admits waiters immediately. After lowering it, holders keep\n"
      "their permits, and nothing is granted until enough permits have been released.\n"
      "\nExample:\n"
      "  lockctl semaphore set builders --capacity 5 --reason 'two new machines'");
  add_name(app, options->name, "The name of the semaphore");
  add_count(app, "--capacity", options->capacity, 1, std::numeric_limits<uint32_t>::max(),
            "The total number of permits")
      .required();
  add_reason(app, options->reason, "The reason, which is recorded in the history").required();
  verbs.on(app, [options](Context& context) {
    context.connect().set_capacity(options->name, static_cast<uint32_t>(options->capacity),
                                   options->reason);
    return kExitDone;
  });
}

void add_reset(Verbs& verbs, CLI::App* group) {
  auto name = std::make_shared<std::string>();
  CLI::App* app = verbs.add_under(
      group, "reset", "Go back to the capacity that the clients specify",
      "The override remains in effect until the semaphore is idle; until then, clients that\n"
      "specify another capacity are refused. Exit 1 if there is no override.\n"
      "\nExample:\n"
      "  lockctl semaphore reset builders");
  add_name(app, *name, "The name of the semaphore");
  verbs.on(app, [name](Context& context) {
    if (context.connect().reset_capacity(*name)) return kExitDone;
    if (!context.globals.quiet) {
      context.complain("notHeld", "no capacity is set for " + shown_name(*name));
    }
    return kExitNo;
  });
}

void add_capacity_list(Verbs& verbs, CLI::App* group) {
  CLI::App* app = verbs.add_under(group, "ls", "List the capacity overrides",
                                  "Example:\n  lockctl semaphore ls");
  verbs.on(app, [](Context& context) {
    Table table({"NAME", "CAPACITY", "REASON", "BY"});
    for (const Capacity& set : context.connect().capacities()) {
      if (context.globals.json) context.out.line(to_json(set));
      table.row({shown_name(set.name), std::to_string(set.capacity), set.reason, set.by});
    }
    if (!context.globals.json) table.print(context.out);
    return kExitDone;
  });
}

}  // namespace

void add_semaphore(Verbs& verbs) {
  CLI::App* group = verbs.add_group("semaphore", "Change the capacity of a semaphore in use",
                                    "Example:\n  lockctl semaphore ls");
  add_capacity_set(verbs, group);
  add_reset(verbs, group);
  add_capacity_list(verbs, group);
}

}  // namespace holdfast::cli
