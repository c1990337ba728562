#include "bindings/cli/run/run.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/guard/guard.h"
#include "bindings/cli/process/signals.h"
#include "bindings/cli/run/supervisor.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/text/queued_stderr.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/wait/acquisition.h"
#include "bindings/cli/wait/wait_for_lock.h"
#include "lockcore/base/limits.h"

namespace holdfast::cli {
namespace {

using std::chrono::milliseconds;
using std::chrono::nanoseconds;

constexpr milliseconds kDefaultGrace{2000};
constexpr milliseconds kMaxMargin{250};
constexpr size_t kShownProgramBytes = 200;
constexpr size_t kEndNoteBytes = 1000;
constexpr char kWaitHeading[] = "When the lock is unavailable";
constexpr char kEndHeading[] = "How the job ends";
constexpr char kPermitNumbers[] = "HOLDFAST_PERMIT_NUMBERS";

// A waiter renews at a third of the TTL, so its grant may be that old. TERM must come well after
// that; so the grace is at most half of the TTL.
Graces graces(const RunOptions& options) {
  const milliseconds ttl = options.acquire.lease_ttl();
  const milliseconds grace = options.kill_grace.value_or(std::min(kDefaultGrace, ttl / 4));
  if (grace > ttl / 2) {
    throw UsageError("--kill-grace must be at most half of the TTL, " + format_duration(ttl / 2));
  }
  const milliseconds ride_out = options.ride_out.value_or(milliseconds(0));
  if (ride_out > kLongestRideOut) {
    throw UsageError("--ride-out must be at most " + format_duration(kLongestRideOut));
  }
  return {nanoseconds(grace).count(), nanoseconds(std::min(kMaxMargin, ttl / 20)).count(),
          nanoseconds(ride_out).count()};
}

LeftoverPolicy leftover_policy(const RunOptions& options, const Graces& times) {
  using enum EndLeftovers;
  const std::map<std::string, EndLeftovers> values = {{"", unset},          {"group", group},
                                                      {"all", all},         {"none", none},
                                                      {"readers", readers}, {"wait", wait}};
  return {values.at(options.end_leftovers), options.acquire.election, nanoseconds(times.grace_ns)};
}

// CMD gets its TERM at --max-hold. The hold itself lasts until the KILL has had its effect.
AcquireOptions what_to_acquire(const RunOptions& options, const Graces& times) {
  AcquireOptions acquire = options.acquire;
  acquire.at_least = options.at_least.value_or(milliseconds(0));
  if (acquire.at_least > milliseconds(base::kLongestMinHoldMs)) {
    throw UsageError("--at-least must be at most " +
                     format_duration(milliseconds(base::kLongestMinHoldMs)));
  }
  acquire.ride_out = options.ride_out.value_or(milliseconds(0));
  if (!options.max_hold) return acquire;
  acquire.max_hold = *options.max_hold +
                     std::chrono::ceil<milliseconds>(nanoseconds(times.grace_ns + times.margin_ns));
  if (options.max_hold->count() == 0 || acquire.max_hold > milliseconds(base::kLongestMaxHoldMs)) {
    throw UsageError("--max-hold must be above 0, and less than " +
                     format_duration(milliseconds(base::kLongestMaxHoldMs)));
  }
  return acquire;
}

Variables lock_variables(const RunOptions& options, const Acquisition& acquisition) {
  Variables all = {{"HOLDFAST_LOCK", options.acquire.lock},
                   {"HOLDFAST_TOKEN", std::to_string(acquisition.token())},
                   {"HOLDFAST_LEASE", acquisition.lease()},
                   {"HOLDFAST_DEADLINE", std::to_string(acquisition.deadline().unix_ms())}};
  if (const std::vector<uint32_t> numbers = acquisition.permit_numbers(); !numbers.empty()) {
    all.emplace_back(kPermitNumbers, format_numbers(numbers));
  } else if (const char* outer = std::getenv(kPermitNumbers);
             outer && options.acquire.capacity == 0) {
    all.emplace_back(kPermitNumbers, outer);  // the surrounding run holds them for this job
  }
  const std::vector<uint64_t> tokens = acquisition.tokens();
  for (size_t i = 0; i < options.acquire.more_locks.size(); ++i) {
    const std::string number = std::to_string(i + 2);
    all.emplace_back("HOLDFAST_LOCK_" + number, options.acquire.more_locks[i]);
    all.emplace_back("HOLDFAST_TOKEN_" + number, std::to_string(tokens[i + 1]));
  }
  return all;
}

// A cell below feature level 5 gives no numbers, and none does to a very large grant. Jobs that
// took the missing variable for their number would all use the same device.
void require_numbers_if_named(const Context& context, const Acquisition& acquisition) {
  const auto names_them = [](const std::string& word) { return word.contains(kPermitNumbers); };
  if (!acquisition.permit_numbers().empty()) return;
  if (std::ranges::none_of(context.command, names_them)) return;
  throw Failure(
      kExitConfig, "unsupported",
      "the command uses HOLDFAST_PERMIT_NUMBERS, but the grant has no permit numbers: they "
      "require feature level 5 (lockctl member upgrade), and at most " +
          std::to_string(base::kMaxNumberedPermits) + " permits");
}

// CMD is done, and its group was gone before the local deadline, or the supervisor would have said
// so. What remains is to give the lock back, and to say if somebody took it away meanwhile. A
// deadline that passes while the cell can't be reached is no such loss.
int release(Context& context, Acquisition& acquisition, int status) {
  try {
    acquisition.release(context.cell_options().request_timeout);
  } catch (const Error& error) {
    if (exit_code_of(error) == kExitLost && Deadline::now() < acquisition.deadline()) {
      context.complain(
          std::string(code_name(error.code())),
          std::string(error.what()) + "; otherwise the status would be " + std::to_string(status));
      return kExitLost;
    }
    if (!context.globals.quiet) {
      context.complain(std::string(code_name(error.code())),
                       "the cell did not confirm the release; at worst, the "
                       "lock stays taken until its lease ends: " +
                           std::string(error.what()));
    }
  }
  return status;
}

// Of any bytes, the fit ones: the cell takes short UTF-8 as an owner's program, or as a note.
std::string short_text(const std::string& text, size_t max_bytes) {
  // Escapes make it longer, and the cut may leave half a character.
  return printable(printable(text).substr(0, max_bytes));
}

Outcome hold_and_run(Context& context, const RunOptions& options) {
  const Graces times = graces(options);
  const AcquireOptions wanted = what_to_acquire(options, times);
  wanted.lock_options();  // what doesn't go together is an error before anything is done
  QueuedStderr remarks;   // first, so that it outlives the lock
  Signals signals(context.inherited);
  ProcessTree tree;
  Guard guard(context, options.acquire.lease_ttl(), &tree, times.grace_ns, times.ride_out_ns != 0);

  CellOptions cell_options = context.cell_options();
  cell_options.program =
      "lockctl " + options.verb + " " + short_text(context.command[0], kShownProgramBytes);
  Variables variables = context.cell_variables();  // now: the wait may be long
  Cell cell = Cell::connect(cell_options);
  Acquisition acquisition(cell, wanted, &guard);
  wait_for_lock(context, signals, cell, options.acquire, acquisition);
  if (!acquisition.acquired()) {
    context.say_not_acquired(cell, options.acquire);
    return {.status = static_cast<int>(options.not_acquired)};
  }
  context.verbose("acquired " + shown_name(options.acquire.lock) + ", token " +
                  std::to_string(acquisition.token()) + ", lease " + acquisition.lease());
  remarks.flush_within(nanoseconds(times.margin_ns));  // before CMD's own output, if possible

  acquisition.rethrow();
  acquisition.renew_often();
  acquisition.set_stop_margin(nanoseconds(times.grace_ns + times.margin_ns));
  if (wanted.capacity != 0) require_numbers_if_named(context, acquisition);
  std::ranges::copy(lock_variables(options, acquisition), std::back_inserter(variables));
  Supervisor supervisor(context, signals, acquisition, times, tree, guard,
                        JeopardyHook(context, options.on_jeopardy, variables),
                        leftover_policy(options, times),
                        options.signal_to == "group" ? SignalTo::group : SignalTo::command);
  Outcome outcome = supervisor.run(context.command, variables);
  acquisition.set_end_note(short_text(outcome.note, kEndNoteBytes));
  if (!outcome.ended_early) outcome.status = release(context, acquisition, outcome.status);
  return outcome;
}

}  // namespace

int run_under_lock(Context& context, const RunOptions& options) {
  const Outcome outcome = hold_and_run(context, options);
  // A shell leaves its script or loop only if it got the SIGINT itself, and its child died of it.
  if (outcome.caller_missed_interrupt) interrupt_own_group();
  if (outcome.interrupted) die_by(SIGINT);
  return outcome.status;
}

void add_run_options(CLI::App* app, RunOptions& options) {
  add_duration(app, "--kill-grace", options.kill_grace,
               "Time between SIGTERM and SIGKILL (default: a quarter of the TTL, at most 2s)");
  add_choice(app, "--end-leftovers", options.end_leftovers,
             {"group", "all", "none", "readers", "wait"},
             "Which background processes to terminate after CMD exits (group, all, none), "
             "or to wait for (readers: those that read its pipes; wait: every process, "
             "even gpg-agent, ssh's ControlPersist or a restarted server)");
  add_choice(app, "--signal-to", options.signal_to, {"group", "command"},
             "Where to forward SIGTERM, SIGINT and SIGQUIT (default: CMD's process group)");
  group_options(app, kEndHeading, {"--kill-grace", "--end-leftovers", "--signal-to"});
  add_duration(app, "--ride-out", options.ride_out,
               "If the lease can't be renewed, pause CMD for up to this long instead "
               "of terminating it. Unsafe with ssh -tt: the remote work isn't paused. "
               "For a batch job, try a long --ttl first",
               "of at most 7d");
  add_text_or_empty(app, "--on-jeopardy", options.on_jeopardy,
                    "A shell command to run when a renewal is overdue, the job is paused, the "
                    "lease is safe again, or the lease is lost")
      .type_name("CMD");
  group_options(app, "When the cell is unreachable", {"--ttl", "--ride-out", "--on-jeopardy"});
  group_options(app, kWaitHeading, {"--no-wait", "--wait"});
}

namespace {

constexpr char kDetails[] =
    "Waits for the lock, runs CMD, and releases the lock. CMD receives its fencing token\n"
    "in HOLDFAST_TOKEN. If the lease can't be renewed, CMD and its descendants are\n"
    "terminated before another client can acquire the lock. See `man lockctl-run` for\n"
    "details, and for exceptions such as a lease that an operator closes.\n\n"
    "Never use docker run as CMD: the container can outlive the lock. Run lockctl inside\n"
    "the container.\n\n"
    "Exit: CMD's status; 1 not acquired (-E); 69 cell unreachable; 76 lock lost; 80 CMD\n"
    "succeeded, but left a process that had to be terminated (see --end-leftovers); 126 CMD\n"
    "can't be run; 127 CMD not found.\n"
    "\nExamples:\n"
    "  lockctl run billing/ledger -- ./close-the-month 2024\n"
    "  lockctl run -q -n -E 0 --at-least 5m --max-hold 2h cron/backup -- ./backup.sh\n"
    "  lockctl run --ride-out 10m backup -- ./six-hour-backup\n"
    "  lockctl run -s -w 30s config -- cat /srv/config\n"
    "  lockctl run --capacity 3 builders -- make\n"
    "  lockctl run --capacity 4 gpus -- sh -c \\\n"
    "    'CUDA_VISIBLE_DEVICES=$HOLDFAST_PERMIT_NUMBERS ./train'";

}  // namespace

void add_run(Verbs& verbs) {
  auto options = std::make_shared<RunOptions>();
  CLI::App* app = verbs.add("run", "Run a command while holding a lock", kDetails);
  add_acquire_options(app, options->acquire);
  add_more_locks(app, options->acquire.more_locks, "Also acquire this lock, atomically with LOCK");
  add_count(app, "-E,--not-acquired", options->not_acquired, 0, 255,
            "Exit code if the lock is not acquired with -n or -w (default 1)")
      .type_name("CODE");
  add_duration(app, "--at-least", options->at_least,
               "Keep the lock this long after its grant, even if CMD exits earlier",
               "of at most 7d");
  add_duration(app, "--max-hold", options->max_hold, "Terminate CMD after this long, and exit 76");
  add_run_options(app, *options);
  group_options(app, "What to hold",
                {"--shared", "--mode", "--permits", "--capacity", "--reason", "--with"});
  group_options(app, kWaitHeading, {"--not-acquired"});
  group_options(app, kEndHeading, {"--at-least", "--max-hold"});
  verbs.on(app, [options](Context& context) {
    if (context.command.empty()) {
      throw UsageError("what to run is missing: lockctl run LOCK -- CMD");
    }
    return run_under_lock(context, *options);
  });
}

}  // namespace holdfast::cli
