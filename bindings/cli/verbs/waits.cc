// lockctl waits: the waits-for graph: who waits for whom, all over the cell.
#include <map>
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/text/people.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

std::string name_of(const Owner& owner, const std::string& lease) {
  const std::string place = where(owner);
  return lease + " " + place + (owner.user.empty() ? "" : " " + owner.user);
}

// Who is in the way of this waiter: the holders, and else the one ahead of it.
std::string blocked_by(const LockInfo& lock, size_t waiter) {
  if (lock.holders.empty()) {
    if (waiter > 0) {
      const Waiter& ahead = lock.waiters[waiter - 1];
      return name_of(ahead.owner, ahead.lease) + " (ahead in the queue)";
    }
    return lock.delay_remaining.count() > 0 ? "a lost holder (lock-delay or forced release)" : "";
  }
  const Holder& first = lock.holders.front();
  std::string text =
      first.kept ? "a hold that --at-least keeps" : name_of(first.owner, first.lease);
  if (lock.holder_count > 1) text += " and " + std::to_string(lock.holder_count - 1) + " more";
  return text;
}

void print_waits(Output& out, const std::vector<LockInfo>& locks) {
  Table table({"LOCK", "POS", "MODE", "WAITING", "WAITER", "WAITS FOR"});
  for (const LockInfo& lock : locks) {
    for (size_t i = 0; i < lock.waiters.size(); ++i) {
      const Waiter& waiter = lock.waiters[i];
      table.row({shown_name(lock.name), std::to_string(waiter.position), waiter.mode,
                 format_duration(waiter.age), name_of(waiter.owner, waiter.lease),
                 blocked_by(lock, i)});
    }
  }
  out.page();
  table.print(out);
}

int waits(Context& context, const std::string& prefix) {
  const std::vector<LockInfo> locks = context.connect().waited_locks(prefix);
  if (context.globals.json) {
    for (const LockInfo& lock : locks) context.out.line(to_json(lock));
  } else {
    print_waits(context.out, locks);
  }
  context.out.finish();  // a pager would hide the notes
  for (const LockInfo& lock : locks) {
    if (lock.waiters.size() >= lock.waiter_count) continue;
    note(context, "the queue of '" + shown_name(lock.name) + "' is truncated: only the first " +
                      std::to_string(lock.waiters.size()) + " of its " +
                      std::to_string(lock.waiter_count) + " waiters are shown");
  }
  return kExitDone;
}

}  // namespace

void add_waits(Verbs& verbs) {
  auto prefix = std::make_shared<std::string>();
  CLI::App* app = verbs.add(
      "waits", "List who waits for whom",
      "Prints one line per waiter, in queue order. With -o json, each line is one lock that\n"
      "has waiters, in the format of `show`. To follow the chain of blockers of one lock or\n"
      "lease, use `lockctl why`.\n\n"
      "A queue that doesn't fit in one response is truncated, with a note on stderr.\n"
      "\nExample:\n"
      "  lockctl waits billing/");
  add_prefix(app, *prefix, "List only locks with this prefix");
  verbs.on(app, [prefix](Context& context) { return waits(context, *prefix); });
}

}  // namespace holdfast::cli
