// lockctl show: one lock, who holds it and who waits.
#include <algorithm>
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/text/people.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/wait/wait_estimate.h"

namespace holdfast::cli {
namespace {

std::string state_of(const LockInfo& lock) {
  if (lock.kind == "semaphore") {
    uint64_t taken = 0;
    for (const Holder& holder : lock.holders) taken += holder.permits;
    return "a semaphore, " + std::to_string(taken) + " of " + std::to_string(lock.capacity) +
           " permits held" +
           (lock.delay_remaining.count() == 0
                ? ""
                : ", and lost ones reserved for up to " + format_duration(lock.delay_remaining));
  }
  if (!lock.holders.empty()) {
    const bool is_kept = std::ranges::all_of(lock.holders, &Holder::kept);
    return (is_kept ? "kept by --at-least, " : "held, ") + lock.mode;
  }
  if (lock.delay_remaining.count() == 0) return "free";
  return "closed for up to " + format_duration(lock.delay_remaining) +
         " more (lock-delay or forced release): its last holder was lost";
}

// A mode, or of a semaphore how many permits.
template <class Claim>
std::string share_of(const LockInfo& lock, const Claim& claim) {
  return lock.kind == "semaphore" ? std::to_string(claim.permits) : claim.mode;
}

void print_holders(Output& out, const LockInfo& lock, const char* share) {
  const bool is_semaphore = lock.kind == "semaphore";
  std::vector<std::string> header = {"TOKEN", share, "LEASE", "HELD", "WHERE", "WHO"};
  if (is_semaphore) header.insert(header.end() - 2, "NUMBERS");
  Table holders(std::move(header));
  for (const Holder& holder : lock.holders) {
    std::vector<std::string> row = {
        std::to_string(holder.token), share_of(lock, holder), holder.lease,
        format_duration(holder.age),  where(holder),          who(holder.owner)};
    if (is_semaphore) row.insert(row.end() - 2, format_numbers(permit_numbers_of(holder)));
    holders.row(std::move(row));
  }
  holders.print(out);
  print_left_out(out, lock.holders.size(), lock.holder_count);
  for (const Holder& holder : lock.holders) {
    if (holder.ends_in.count() == 0) continue;
    const std::string token = "token " + std::to_string(holder.token);
    const std::string left = format_duration(holder.ends_in);
    out.sentence(holder.kept ? token + " is kept on purpose for another " + left +
                                   ": its job has ended, and must not run again before then"
                             : token + " ends in " + left + " at the latest");
  }
}

void print_text(Output& out, const LockInfo& lock, const Estimates& estimates) {
  const char* share = lock.kind == "semaphore" ? "PERMITS" : "MODE";
  out.line(out.bold(shown_name(lock.name)) + ": " + state_of(lock));
  if (!lock.drain.empty()) out.line("drained, nothing is granted: " + printable(lock.drain));
  if (!lock.holders.empty()) print_holders(out, lock, share);
  if (!lock.waiters.empty()) {
    out.line("");
    Table waiters({"WAITER", share, "LEASE", "WAITING", "ESTIMATE", "WHERE", "WHO"});
    for (size_t i = 0; i < lock.waiters.size(); ++i) {
      const Waiter& waiter = lock.waiters[i];
      const std::string wanted = share_of(lock, waiter);
      waiters.row({std::to_string(waiter.position), waiter.converts == 0 ? wanted : "to " + wanted,
                   waiter.lease, format_duration(waiter.age),
                   estimates[i] ? format_duration(*estimates[i]) : "-", where(waiter.owner),
                   who(waiter.owner)});
    }
    waiters.print(out);
    print_left_out(out, lock.waiters.size(), lock.waiter_count);
  }
}

}  // namespace

void add_show(Verbs& verbs) {
  auto name = std::make_shared<std::string>();
  CLI::App* app = verbs.add("show", "Show a lock's holders and queue, with owners and ages",
                            "ESTIMATE is the expected remaining wait, based on recent hold times.\n"
                            "\nExample:\n"
                            "  lockctl show billing/ledger");
  add_lock(app, *name, "The name of the lock");
  verbs.on(app, [name](Context& context) {
    Cell cell = context.connect();
    const LockInfo lock = cell.describe(*name);
    const Estimates estimates = estimate_waits(cell, lock);
    if (context.globals.json) {
      context.out.line(to_json(lock, estimates));
    } else {
      print_text(context.out, lock, estimates);
    }
    return kExitDone;
  });
}

}  // namespace holdfast::cli
