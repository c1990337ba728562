// lockctl quota: an admin limits what is under a prefix, or what a user has.
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

// --prefix or --owner.
struct QuotaSubject {
  std::optional<std::string> prefix;
  std::optional<std::string> owner;

  bool of_owner() const {
    if (prefix.has_value() == owner.has_value()) {
      throw UsageError("specify either --prefix or --owner");
    }
    return owner.has_value();
  }
  const std::string& name() const { return owner ? *owner : *prefix; }
};

void add_subject(CLI::App* app, QuotaSubject& subject) {
  add_text(app, "--prefix", subject.prefix, "Limit the locks and keys under this prefix")
      .type_name("PREFIX");
  add_text(app, "--owner", subject.owner, "Limit this user").type_name("USER");
}

struct SetOptions {
  QuotaSubject subject;
  QuotaLimits limits;
  std::string reason;
};

void add_quota_set(Verbs& verbs, CLI::App* group) {
  auto options = std::make_shared<SetOptions>();
  CLI::App* app = verbs.add_under(
      group, "set", "Set a quota, or replace it",
      "Existing locks and keys stay. A request beyond the quota is refused.\n"
      "\nPREFIX is compared as a plain string, so rig1 also limits rig10. To limit only\n"
      "the names under rig1/, include the slash.\n"
      "\nExample:\n"
      "  lockctl quota set --owner ci --leases 100 --locks 1000 --reason 'shared cell'");
  add_subject(app, options->subject);
  QuotaLimits& limits = options->limits;
  add_count(app, "--leases", limits.leases, 1, UINT64_MAX, "At most N leases (only with --owner)");
  add_count(app, "--locks", limits.locks, 1, UINT64_MAX, "At most N locks, held or waited for");
  add_count(app, "--waiters", limits.waiters, 1, UINT64_MAX, "At most N waiters");
  add_count(app, "--bytes", limits.bytes, 1, UINT64_MAX, "At most N bytes of keys and values");
  add_reason(app, options->reason,
             "The reason, which is shown to refused clients and recorded in the history")
      .required();
  verbs.on(app, [options](Context& context) {
    const bool of_owner = options->subject.of_owner();
    if (options->subject.owner == "") throw UsageError("--owner: its value is empty; name a user");
    context.connect().set_quota(of_owner, options->subject.name(), options->limits,
                                options->reason);
    if (options->subject.prefix == "") {
      note(context,
           "warning: the prefix is empty, so this quota limits the whole "
           "cell; to undo it: lockctl quota rm --prefix ''");
    }
    if (const auto& prefix = options->subject.prefix) {
      warn_about_prefix(context, *prefix, "this quota limits every lock and key");
    }
    return kExitDone;
  });
}

void add_quota_rm(Verbs& verbs, CLI::App* group) {
  auto subject = std::make_shared<QuotaSubject>();
  CLI::App* app = verbs.add_under(group, "rm", "Remove a quota",
                                  "Exit 1 if there is no such quota.\n"
                                  "\nExample:\n"
                                  "  lockctl quota rm --owner ci");
  add_subject(app, *subject);
  verbs.on(app, [subject](Context& context) {
    const bool of_owner = subject->of_owner();
    if (context.connect().end_quota(of_owner, subject->name())) return kExitDone;
    if (!context.globals.quiet) {
      context.complain("notHeld", "there is no quota for '" + subject->name() + "'");
    }
    return kExitNo;
  });
}

std::string of(uint64_t used, uint64_t limit) {
  return std::to_string(used) + (limit == 0 ? "" : " of " + std::to_string(limit));
}

void add_quota_ls(Verbs& verbs, CLI::App* group) {
  CLI::App* app =
      verbs.add_under(group, "ls", "List quotas and their usage", "Example:\n  lockctl quota ls");
  verbs.on(app, [](Context& context) {
    const std::vector<Quota> quotas = context.connect().quotas();
    if (context.globals.json) {
      for (const Quota& quota : quotas) context.out.line(to_json(quota));
      return kExitDone;
    }
    Table table({"OF", "NAME", "LEASES", "LOCKS", "WAITERS", "BYTES", "REASON"});
    for (const Quota& quota : quotas) {
      table.row({quota.of_owner ? "owner" : "prefix", shown_name(quota.name),
                 of(quota.used.leases, quota.limits.leases),
                 of(quota.used.locks, quota.limits.locks),
                 of(quota.used.waiters, quota.limits.waiters),
                 of(quota.used.bytes, quota.limits.bytes), quota.reason});
    }
    table.print(context.out);
    return kExitDone;
  });
}

}  // namespace

void add_quota(Verbs& verbs) {
  CLI::App* group = verbs.add_group("quota", "Limit resource usage by prefix or by user",
                                    "Example:\n  lockctl quota ls");
  add_quota_set(verbs, group);
  add_quota_rm(verbs, group);
  add_quota_ls(verbs, group);
}

}  // namespace holdfast::cli
