// How long single commands keep the loop, at a tenth of their limit and at the limit: processor
// time of the longest LockTable::apply() that each takes.
#include <algorithm>
#include <cstdio>
#include <ctime>
#include <functional>
#include <string>

#include "lockcore/base/assert.h"
#include "lockcore/locks/lock_table.h"

namespace {

using namespace holdfast;
using namespace holdfast::locks;

constexpr auto kShared = base::Mode::kShared;

double cpu_ms_of(const std::function<void()>& work) {
  const std::clock_t began = std::clock();
  work();
  return static_cast<double>(std::clock() - began) * 1e3 / CLOCKS_PER_SEC;
}

// Programs of 400 threads, each program with a client and a lease.
struct Programs {
  LockTable table;
  Applied applied;
  OpId op;
  base::LeaseId lease;
  uint64_t agent = 0;

  Programs() { next_program(); }

  double apply(Command command) {
    const Batch batch{1, 1, {std::move(command)}, false, base::kFeatureLevel};
    applied.clear();
    return cpu_ms_of([&] { table.apply(table.meta().applied.next(), &batch, applied); });
  }
  double send(Body body) {
    ++op.number;
    return apply({op, std::move(body)});
  }
  double acquire(std::vector<LockRequest> locks) {
    return send(Acquire{lease, {agent}, {agent}, std::move(locks), true, ""});
  }
  // The longest of that command and of the slices that follow it.
  double send_and_finish(Body body) {
    double longest = send(std::move(body));
    while (table.needs_slices()) {
      table.changes_recorded();
      table.take_changes();
      longest = std::max(longest, apply({{}, AdvanceTime{{1, {1}}}}));
    }
    return longest;
  }
  void next_program() {
    apply({{}, RegisterClient{}});
    op = {std::get<ClientRegistered>(applied.replies[0].answer).client, 0, 1, {}};
    send(OpenLease{10'000, 0, std::string(base::kSecretBytes, 's'), {}});
    lease = applied.opened[0];
    agent = 1;
  }
  void next_thread() {
    if (++agent > 400) next_program();
  }
  void hold(size_t locks) {
    for (size_t i = 0; i < locks; ++i) {
      op.lowest_unanswered = op.number + 1;
      acquire({{"lock/" + std::to_string(i)}});
    }
    HF_ASSERT(table.counts().holds == locks);
    table.take_changes();
  }
  // They wait for a, b and c together, behind the holder of c. Returns the holder's lease.
  base::LeaseId queue_up(size_t waiters) {
    acquire({{"c"}});
    const base::LeaseId holder = lease;
    next_program();
    for (size_t i = 1; i < waiters; ++i) {
      next_thread();
      acquire({{"a", kShared}, {"b", kShared}, {"c", kShared}});
    }
    return holder;
  }
};

double one_gives_up(Programs& cell, size_t waiters) {
  cell.queue_up(waiters);
  const uint64_t last = cell.op.number;
  ++cell.agent;
  cell.acquire({{"b"}});
  return cell.send(CancelWait{last});
}

double all_are_granted(Programs& cell, size_t waiters) {
  return cell.send_and_finish(CloseLease{cell.queue_up(waiters)});
}

double lock_is_shown(Programs& cell, size_t waiters) {
  cell.queue_up(waiters);
  return cpu_ms_of([&] { cell.table.describe("c", base::kMaxMessageBytes); });
}

double deadlock_is_found(Programs& cell, size_t workers) {
  const LockRequest permit{"permits", base::Mode::kExclusive, 1, 1, base::LockKind::kSemaphore};
  cell.acquire({permit});
  const base::LeaseId first = cell.lease;
  for (size_t i = 0; i < workers; ++i) {
    cell.next_thread();
    cell.acquire({{"members", kShared}});
    cell.acquire({permit});
  }
  const double ms = cell.send(Acquire{first, {1}, {1}, {{"members"}}, true, ""});
  HF_ASSERT(std::get<base::Error>(cell.applied.replies.at(0).answer).code ==
            base::ErrorCode::kDeadlock);
  return ms;
}

double lease_is_closed(Programs& cell, size_t holds) {
  cell.hold(holds);
  return cell.send_and_finish(CloseLease{cell.lease});
}

double lease_is_shown(Programs& cell, size_t holds) {
  cell.hold(holds);
  return cpu_ms_of([&] { cell.table.describe_lease(cell.lease, base::kMaxMessageBytes); });
}

double lease_is_adopted(Programs& cell, size_t holds) {
  cell.hold(holds);
  return cell.send(AdoptLease{cell.lease, std::string(base::kSecretBytes, 's'), {}});
}

double rules_are_enabled(Programs& cell, size_t holds) {
  cell.hold(holds);
  cell.send(SetRule{{"", std::string(base::kAnybody)}, base::Right::kAdmin});
  const double ms = cell.send(EnableRules{});
  HF_ASSERT(cell.table.meta().rules_enabled);
  return ms;
}

void measure(const char* what, size_t limit, double (*run)(Programs&, size_t)) {
  std::printf("%-52s %9zu", what, limit);
  for (const size_t size : {limit / 10, limit}) {
    Programs cell;
    std::printf(" %9.1f", run(cell, size));
  }
  std::printf("\n");
}

}  // namespace

int main() {
  std::printf("%-52s %9s %9s %9s\n", "ms of processor time", "limit", "a tenth", "at it");
  measure("one of the waiters for three locks gives up", base::kMaxWaitersPerLock, one_gives_up);
  measure("all of them are granted by one release", base::kMaxWaitersPerLock, all_are_granted);
  measure("their lock is shown", base::kMaxWaitersPerLock, lock_is_shown);
  measure("a deadlock through a semaphore's waiters is found", base::kMaxWaitersPerLock,
          deadlock_is_found);
  measure("a lease with so many holds is closed", base::kMaxHoldsPerLease, lease_is_closed);
  measure("it is shown", base::kMaxHoldsPerLease, lease_is_shown);
  measure("it is adopted", base::kMaxHoldsPerLease, lease_is_adopted);
  measure("the rules are enabled beside it", base::kMaxHoldsPerLease, rules_are_enabled);
}
