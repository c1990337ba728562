// lockctl acquire: takes a lock and leaves it to the caller, who renews, releases and closes.
#include <fcntl.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/guard/guard.h"
#include "bindings/cli/process/signals.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/wait/acquisition.h"
#include "bindings/cli/wait/background.h"
#include "bindings/cli/wait/stand_in.h"
#include "bindings/cli/wait/wait_for_lock.h"
#include "bindings/cli/wait/wait_notice.h"
#include "rpc/loop/boottime.h"

namespace holdfast::cli {
namespace {

constexpr std::chrono::minutes kOrphanPatience{5};

struct AcquireArgs {
  AcquireOptions acquire;
  std::optional<std::string> lease;
};

void print(Context& context, const Acquired& acquired) {
  // Fit for eval. The name may hold anything and is known to the caller, so it isn't there.
  std::string words = "lease=" + acquired.lease + " token=" + std::to_string(acquired.token) +
                      " deadline=" + std::to_string(acquired.deadline_ms);
  if (!acquired.permit_numbers.empty()) {
    words += " permit_numbers=" + format_numbers(acquired.permit_numbers);
  }
  context.out.line(context.globals.json ? to_json(acquired) : words);
  context.out.flush();
}

// Over a new connection: the one that acquired may be closed by now.
void give_back(Context& context, const std::function<void(Cell&)>& release) {
  try {
    Cell cell = context.connect();
    release(cell);
  } catch (const Error& error) {
    if (exit_code_of(error) == kExitLost) return;
    note(context, "the release failed, so the lock stays taken until its lease ends: " +
                      std::string(error.what()));
  }
}

// Each of these returns whether the lock was acquired. A grant that the caller doesn't learn of is
// given back: nobody would use it, and nobody would release it.

bool under_new_lease(Context& context, const AcquireOptions& options) {
  Signals signals(context.inherited);
  const auto guard = Guard::for_wait(context, options);
  Cell cell = context.connect();
  Acquisition acquisition(cell, options, guard.get());
  wait_for_lock(context, signals, cell, options, acquisition);
  if (!acquisition.acquired()) {
    context.say_not_acquired(cell, options);
    return false;
  }
  const uint64_t token = acquisition.token();
  const std::vector<uint32_t> numbers = acquisition.permit_numbers();
  const OpenedLease lease = acquisition.detach();
  if (guard) guard->stop();
  try {
    print(context, {options.lock, lease.id, token, lease.deadline.unix_ms(), numbers});
  } catch (...) {
    give_back(context, [&](Cell& other) { other.close_lease(lease.id); });
    throw;
  }
  return true;
}

// Only a cell that answers can take the request out of its queue. Nobody waits for an orphan, so it
// can afford to wait for the cell.
void wait_for_cell(Cell& cell, const std::string& lease) {
  // The caller may read our output to its end.
  const UniqueFd nothing(open("/dev/null", O_WRONLY | O_CLOEXEC));
  for (const int fd : {STDOUT_FILENO, STDERR_FILENO}) dup2(nothing.get(), fd);
  const auto until = std::chrono::steady_clock::now() + kOrphanPatience;
  while (std::chrono::steady_clock::now() < until) {
    try {
      cell.lease(lease);
      return;
    } catch (const Error& error) {
      if (!is_outage(error)) return;
    }
  }
}

// All commands under one lease count as one script, so two scripts that ask crosswise are refused.
// But processes that share a lease may take turns at one lock: that is no deadlock.
std::optional<Cell::NumberedGrant> acquire_as_script(Cell& cell, const std::string& lease,
                                                     const AcquireOptions& wish) {
  try {
    return cell.acquire_numbered(lease, wish.lock, wish.lock_options(), wish.timeout(),
                                 Agent::script());
  } catch (const Error& error) {
    const auto is_other_lock = [&](const auto& fact) {
      return fact.first == "lock" && fact.second != wish.lock;
    };
    if (error.code() != Code::deadlock || std::ranges::any_of(error.detail(), is_other_lock)) throw;
  }
  return cell.acquire_numbered(lease, wish.lock, wish.lock_options(), wish.timeout(), Agent{});
}

// A wait that a signal ends must not leave a waiter behind: under a lease that somebody renews, it
// would be granted some day, and nobody would know.
std::optional<Cell::NumberedGrant> acquire_raw(Context& context, Signals& signals, Cell& cell,
                                               const AcquireArgs& options,
                                               const StandIn& stand_in) {
  const AcquireOptions& wish = options.acquire;
  const std::string lease = options.lease.value_or("");
  Background<std::optional<Cell::NumberedGrant>> waiting(
      [&] { return acquire_as_script(cell, lease, wish); });
  const WaitNotice notice(context, cell, wish, [&] { return lease; });
  const std::optional<int> interrupted = wait_or_signal(signals, waiting.fd());
  if (!interrupted) return waiting.get();
  if (stand_in.is_orphan()) wait_for_cell(cell, lease);
  cell.close();  // cancels what waits
  try {
    if (const auto grant = waiting.get()) {
      give_back(context, [&](Cell& other) { other.release(lease, wish.lock, grant->token); });
    }
  } catch (const Error&) {
    context.verbose("interrupted: left the queue");
  }
  throw Interrupted{*interrupted};
}

// Nobody renewed the lease through this cell, so its deadline has to be asked for. The leader ends
// it no earlier than `remaining` after this question was sent; 2 % of that is for clock rates.
Deadline deadline_of(Cell& cell, const std::string& id) {
  const base::Instant asked = rpc::boottime_now();
  const LeaseInfo lease = cell.lease(id);
  const base::Duration certain = base::Duration::from_ms(lease.remaining.count()) / 100 * 98;
  return {std::chrono::nanoseconds(rpc::slewed_boottime(asked + certain))};
}

bool under_lease(Context& context, const AcquireArgs& options) {
  const StandIn stand_in(context.inherited);
  Signals signals(context.inherited);
  Cell cell = context.connect();
  const auto grant = acquire_raw(context, signals, cell, options, stand_in);
  if (!grant) {
    context.say_not_acquired(cell, options.acquire);
    return false;
  }
  const std::string& lock = options.acquire.lock;
  try {
    const Deadline deadline = deadline_of(cell, *options.lease);
    while (const auto number = signals.next()) {
      if (Signals::ends(*number)) throw Interrupted{*number};
    }
    print(context, {lock, *options.lease, grant->token, deadline.unix_ms(), grant->permit_numbers});
  } catch (...) {
    give_back(context, [&](Cell& other) { other.release(*options.lease, lock, grant->token); });
    throw;
  }
  return true;
}

int acquire(Context& context, const AcquireArgs& options) {
  options.acquire.lease_ttl();  // out of range is an error even where it isn't used
  options.acquire.lock_options();
  if (options.lease ? under_lease(context, options) : under_new_lease(context, options.acquire)) {
    return kExitDone;
  }
  return kExitNo;
}

}  // namespace

void add_acquire(Verbs& verbs) {
  auto options = std::make_shared<AcquireArgs>();
  CLI::App* app = verbs.add(
      "acquire", "Acquire a lock for a script that renews the lease itself",
      "Prints lease=... token=... deadline=... (Unix time in ms), and permit_numbers=...\n"
      "for a semaphore. Opens a new lease unless --lease is given. The lease is not renewed\n"
      "automatically: renew it before the deadline, or the lock is released. `run` does all\n"
      "of that for you.\n"
      "\nExample:\n"
      "  grant=$(lockctl acquire --ttl 1m billing/ledger) || exit\n"
      "  eval \"$grant\"\n"
      "  lockctl release billing/ledger --lease \"$lease\" --token \"$token\" --close");
  add_acquire_options(app, options->acquire);
  add_text(app, "--lease", options->lease, "Acquire the lock under this existing lease")
      .type_name("ID")
      .excludes("--ttl");
  verbs.on(app, [options](Context& context) { return acquire(context, *options); });
}

}  // namespace holdfast::cli
