// lockctl elect: campaigns, and leads while a command runs, or until it is ended.
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/guard/guard.h"
#include "bindings/cli/process/signals.h"
#include "bindings/cli/run/run.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/wait/acquisition.h"
#include "bindings/cli/wait/wait_for_lock.h"
#include "lockcore/locks/validate.h"

namespace holdfast::cli {
namespace {

void print(Context& context, const RunOptions& options, const Acquisition& acquisition) {
  const Acquired acquired{options.acquire.lock, acquisition.lease(), acquisition.token(),
                          acquisition.deadline().unix_ms()};
  context.out.line(context.globals.json ? to_json(acquired)
                                        : "leading, token=" + std::to_string(acquired.token) +
                                              " lease=" + acquired.lease);
  context.out.flush();
}

// Without a command: until a signal, or the loss.
int lead(Context& context, const RunOptions& options) {
  if (options.ride_out) throw UsageError("--ride-out needs a command to pause: elect NAME -- CMD");
  options.acquire.lease_ttl();
  Signals signals(context.inherited);
  const auto guard = Guard::for_wait(context, options.acquire);
  Cell cell = context.connect();
  Acquisition acquisition(cell, options.acquire, guard.get());
  wait_for_lock(context, signals, cell, options.acquire, acquisition);
  if (!acquisition.acquired()) {
    context.say_not_acquired(cell, options.acquire);
    return static_cast<int>(options.not_acquired);
  }
  // From here on others act on our word, and may do so until the deadline that we print.
  if (guard) guard->stop();
  acquisition.renew_often();
  print(context, options, acquisition);
  for (;;) {
    if (const auto ended = wait_or_signal(signals, acquisition.fd())) {
      pthread_sigmask(SIG_SETMASK, &context.inherited.mask, nullptr);
      acquisition.release(context.cell_options().request_timeout);
      cell.close();
      die_by(*ended);
    }
    acquisition.clear_fd();
    if (const auto loss = acquisition.lost()) {
      throw Error(loss->code(), acquisition.loss_message(*loss), loss->detail());
    }
  }
}

constexpr char kElectDetails[] =
    "Waits to become the leader of NAME. With CMD, lockctl runs CMD with the same\n"
    "guarantees as `run`, and resigns when CMD exits; HOLDFAST_TOKEN is the term of\n"
    "this leader. Without CMD, prints a line when elected, and then resigns on a\n"
    "signal, or exits 76 if the lease is lost. --value is published to `observe` and\n"
    "`show -o json`. A standby ignores SIGHUP, SIGUSR1 and SIGUSR2, and waits through\n"
    "outages of any length.\n"
    "\nIf CMD daemonizes and exits 0, lockctl remains the leader until its daemons have\n"
    "exited. For a service that stays in the foreground, use --end-leftovers all: it\n"
    "can crash with status 0, as after an uncaught exception in a Java or Python\n"
    "thread, and its helper processes would then keep it in the lead.\n"
    "\nExamples:\n"
    "  lockctl elect jobs/scheduler --value host-1:8080 --end-leftovers all \\\n"
    "    -- ./scheduler\n"
    "  lockctl elect --end-leftovers all -n jobs/scheduler -- ./scheduler";

}  // namespace

void add_elect(Verbs& verbs) {
  auto options = std::make_shared<RunOptions>();
  options->verb = "elect";
  options->acquire.election = true;
  CLI::App* app =
      verbs.add("elect", "Campaign in an election, and run a command while leader", kElectDetails);
  AcquireOptions& acquire = options->acquire;
  add_name(app, acquire.lock, "Name of the election, such as jobs/scheduler");
  add_text_or_empty(app, "--value", acquire.value, "The leader's value, such as its address");
  add_flag(app, "-n,--no-wait", acquire.no_wait, "Fail immediately if there is already a leader");
  add_duration(app, "-w,--wait", acquire.wait, "Wait at most this long to become leader")
      .excludes("--no-wait");
  add_ttl_option(app, acquire.ttl);
  add_reason(app, acquire.reason,
             "A description of this candidate; shown by `show`, `why` and `history`");
  add_run_options(app, *options);
  verbs.on(app, [options](Context& context) {
    if (const auto error = locks::validate_value(options->acquire.value)) {
      throw UsageError("--value: " + error->message);
    }
    return context.command.empty() ? lead(context, *options) : run_under_lock(context, *options);
  });
}

}  // namespace holdfast::cli
