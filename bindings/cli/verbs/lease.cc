// lockctl lease: leases that scripts keep themselves.
#include <algorithm>
#include <climits>
#include <memory>
#include <thread>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/process/caller.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/text/people.h"
#include "bindings/cli/text/queued_stderr.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "rpc/results/later_fields.h"

namespace holdfast::cli {
namespace {

using std::chrono::milliseconds;

// -- open -----------------------------------------------------------------------------------------

struct OpenOptions {
  std::optional<milliseconds> ttl;
  std::string reason;
};

int open_lease(Context& context, const OpenOptions& options) {
  const OpenedLease lease = context.connect().open_lease(checked_ttl(options.ttl), options.reason);
  context.out.line(context.globals.json ? to_json(lease)
                                        : "lease=" + lease.id + " secret=" + lease.secret +
                                              " ttl_ms=" + std::to_string(lease.ttl.count()));
  return kExitDone;
}

void add_open(Verbs& verbs, CLI::App* group) {
  auto options = std::make_shared<OpenOptions>();
  CLI::App* app = verbs.add_under(group, "open", "Open a lease, which you must renew yourself",
                                  "Prints lease=... secret=... ttl_ms=...\n"
                                  "\nExample:\n"
                                  "  opened=$(lockctl lease open --ttl 1m) || exit\n"
                                  "  eval \"$opened\"");
  add_ttl_option(app, options->ttl);
  add_reason(app, options->reason, "What the lease is for; shown with its owner");
  verbs.on(app, [options](Context& context) { return open_lease(context, *options); });
}

// -- renew ----------------------------------------------------------------------------------------

struct RenewOptions {
  std::string lease;
  std::optional<milliseconds> every;
  std::optional<uint64_t> while_pid;
};

// L7: a script relies on all its locks until the deadline, so a renewal must report a lost one.
// Renewals come more often than once per TTL, so one of them falls into a forced hold's wait.
void throw_if_forced(Cell& cell, const std::string& lease) {
  const Why why = cell.why_lease(lease);
  for (const Blocker& blocker : why.blockers) {
    if (blocker.kind != "delay" || blocker.lease != why.name) continue;
    throw Error(Code::lock_lost,
                "the lease is renewed, but '" + blocker.lock +
                    "' was taken away by force; stop "
                    "using it, and release token " +
                    std::to_string(blocker.token),
                {{"lock", blocker.lock}});
  }
}

void renew_once(Context& context, Cell& cell, const RenewOptions& options) {
  const Deadline deadline = cell.renew_lease(options.lease);
  if (!options.every) throw_if_forced(cell, options.lease);
  if (context.globals.json) {
    context.out.line(renewed_to_json(options.lease, deadline.unix_ms()));
  } else if (!options.every) {
    context.out.line("lease=" + options.lease + " deadline=" + std::to_string(deadline.unix_ms()));
  } else {
    context.verbose("renewed " + options.lease);
  }
  context.out.flush();
}

// Looks at the caller now and then: its own caller may wait for the end of our output.
void pause_until(Deadline next, const Caller& caller) {
  constexpr milliseconds kLookEvery{250};
  while (next.remaining().count() > 0 && !caller.has_ended()) {
    std::this_thread::sleep_for(std::min<std::chrono::nanoseconds>(next.remaining(), kLookEvery));
  }
}

int renew(Context& context, const RenewOptions& options) {
  if (options.every && options.every->count() == 0) throw UsageError("--every must be above 0");
  if (options.while_pid && !options.every) throw UsageError("--while requires --every");
  const Caller caller = options.while_pid ? Caller::with_pid(static_cast<pid_t>(*options.while_pid))
                                          : Caller::of_this_process();
  Cell cell = context.connect();
  if (!options.every) {
    renew_once(context, cell, options);
    return kExitDone;
  }
  QueuedStderr remarks;
  while (!caller.has_ended()) {
    const Deadline started = Deadline::now();
    try {
      renew_once(context, cell, options);
    } catch (const Error& error) {
      if (!is_outage(error)) throw;  // the lease may outlive an outage
      context.complain(error);
    }
    // At that pace, however long the renewal took.
    pause_until({started.boottime + *options.every}, caller);
  }
  note_unless_quiet(context, "no longer renewing " + options.lease + ": " +
                                 (options.while_pid ? "the process given by --while has ended"
                                                    : "the script that started this has ended; use "
                                                      "--while PID to follow another process"));
  return kExitDone;
}

void add_renew(Verbs& verbs, CLI::App* group) {
  auto options = std::make_shared<RenewOptions>();
  CLI::App* app = verbs.add_under(
      group, "renew", "Renew a lease, once or periodically",
      "With --every, lockctl keeps renewing until the calling script exits or a signal\n"
      "stops it, and exits 76 if the lease is lost. A third of the TTL is a suitable\n"
      "interval. If started with setsid, lockctl outlives the script.\n"
      "\nExample:\n"
      "  lockctl lease renew \"$lease\" --every 3s &");
  add_text(app, "ID", options->lease, "The lease ID").type_name("").required();
  add_duration(app, "--every", options->every, "Keep renewing, at this interval");
  add_count(app, "--while", options->while_pid, 1, INT_MAX,
            "Stop renewing when process PID exits (default: when the calling script "
            "exits); requires --every")
      .type_name("PID");
  verbs.on(app, [options](Context& context) { return renew(context, *options); });
}

// -- close, ls, show ------------------------------------------------------------------------------

void add_close(Verbs& verbs, CLI::App* group) {
  auto id = std::make_shared<std::string>();
  CLI::App* app = verbs.add_under(
      group, "close", "Close a lease, and release everything held under it",
      "The history records who closed the lease. Give a --reason if the lease belongs\n"
      "to another client. That client may continue writing until its next renewal.\n"
      "\nExample:\n"
      "  lockctl lease close \"$lease\"");
  auto reason = std::make_shared<std::string>();
  add_reason(app, *reason, "The reason, which is recorded in the history");
  add_text(app, "ID", *id, "The lease ID").type_name("").required();
  verbs.on(app, [id, reason](Context& context) {
    context.connect().close_lease(*id, *reason);
    return kExitDone;
  });
}

void add_lease_ls(Verbs& verbs, CLI::App* group) {
  CLI::App* app =
      verbs.add_under(group, "ls", "List leases", "Example:\n  lockctl lease ls -o json");
  verbs.on(app, [](Context& context) {
    const std::vector<LeaseInfo> leases = context.connect().leases();
    if (context.globals.json) {
      for (const LeaseInfo& lease : leases) context.out.line(to_json(lease));
      return kExitDone;
    }
    context.out.page();
    Table table({"LEASE", "TTL", "LEFT", "OPEN", "HOLDS", "WAITS", "WHERE", "WHO"});
    for (const LeaseInfo& lease : leases) {
      table.row({lease.lease, format_duration(lease.ttl), format_duration(lease.remaining),
                 format_duration(lease.age), std::to_string(lease.hold_count),
                 std::to_string(lease.waits), where(lease.owner), who(lease.owner)});
    }
    table.print(context.out);
    return kExitDone;
  });
}

void print_holds_of(Output& out, const LeaseInfo& lease) {
  if (lease.holds.empty()) return;
  Table holds({"LOCK", "TOKEN"});
  for (const auto& [lock, token] : lease.holds)
    holds.row({shown_name(lock), std::to_string(token)});
  holds.print(out);
  print_left_out(out, lease.holds.size(), lease.hold_count);
}

void print_lease_keys(Output& out, const rpc::LeaseKeys& keys) {
  if (keys.names.empty()) return;
  Table names({"KEY"});
  for (const std::string& name : keys.names) names.row({shown_name(name)});
  names.print(out);
  print_left_out(out, keys.names.size(), *keys.count);
}

void print_text(Output& out, const LeaseInfo& lease) {
  const auto keys = rpc::later_fields<rpc::LeaseKeys>(lease);
  out.line(out.bold("lease " + lease.lease) + ": " + format_duration(lease.remaining) +
           " left of " + format_duration(lease.ttl) + ", open for " + format_duration(lease.age));
  out.line("owner: " + printable(where(lease.owner) + " " + who(lease.owner)));
  out.line("holds: " + std::to_string(lease.hold_count) +
           ", waits: " + std::to_string(lease.waits) +
           (keys.count ? ", keys: " + std::to_string(*keys.count) : ""));
  print_holds_of(out, lease);
  print_lease_keys(out, keys);
}

void add_show(Verbs& verbs, CLI::App* group) {
  auto id = std::make_shared<std::string>();
  CLI::App* app = verbs.add_under(group, "show", "Show a lease, with its locks and keys",
                                  "Example:\n  lockctl lease show \"$lease\"");
  add_text(app, "ID", *id, "The lease ID").type_name("").required();
  verbs.on(app, [id](Context& context) {
    const LeaseInfo lease = context.connect().lease(*id);
    if (context.globals.json) {
      context.out.line(to_json(lease));
    } else {
      print_text(context.out, lease);
    }
    return kExitDone;
  });
}

}  // namespace

void add_lease(Verbs& verbs) {
  CLI::App* group = verbs.add_group("lease", "Open, renew, close and list leases",
                                    "Example:\n  lockctl lease open --ttl 1m");
  add_open(verbs, group);
  add_renew(verbs, group);
  add_close(verbs, group);
  add_lease_ls(verbs, group);
  add_show(verbs, group);
}

}  // namespace holdfast::cli
