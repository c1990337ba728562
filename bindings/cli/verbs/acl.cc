// lockctl acl: manages the access rules, which say who may read, use and administer what.
#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/names.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "bindings/cli/verbs/acl_users.h"
#include "rpc/json/writer.h"

namespace holdfast::cli {
namespace {

constexpr size_t kMaxLinesTold = 20;

// Normalizes a fingerprint, because openssl prints it in upper case and with colons.
std::string canonical_who(std::string who) {
  constexpr std::string_view kCertificate = "cert:";
  if (!who.starts_with(kCertificate)) return who;
  std::string digits = who.substr(kCertificate.size());
  std::erase(digits, ':');
  for (char& digit : digits)
    digit = static_cast<char>(std::tolower(static_cast<unsigned char>(digit)));
  return std::string(kCertificate) + digits;
}

base::RuleKey checked_key(const std::string& who, const std::string& prefix) {
  base::RuleKey key{prefix, canonical_who(who)};
  if (const auto error = locks::validate_rule(key)) throw UsageError(error->message);
  return key;
}

void add_who(CLI::App* app, std::string& who) {
  add_text(app, "WHO", who,
           "alice, uri:URI, dns:HOST, unix:alice, @billing, @unix:ops, cert:FINGERPRINT, "
           "@tls:any (all with a certificate), or * (everyone, even unauthenticated "
           "clients)")
      .required();
}

void tell_lines(const Context& context, const std::vector<std::string>& lines) {
  for (size_t i = 0; i < std::min(lines.size(), kMaxLinesTold); ++i) note(context, "  " + lines[i]);
  if (lines.size() > kMaxLinesTold) {
    note(context, fmt::format("  and {} more", lines.size() - kMaxLinesTold));
  }
}

// A8: warns about the waits and holds that setting this rule to `right` would forbid. If `right` is
// nullopt, the rule is being removed.
void warn_of_losses(const Context& context, Cell& cell, const base::RuleKey& key,
                    std::optional<base::Right> right) {
  const Rules rules = cell.rules();
  if (!rules.enabled) return;
  locks::RuleTable after = table_of(rules);
  if (right) {
    after.set({key, *right});
  } else if (after.find(key) != nullptr) {
    after.remove(key);
  }
  const std::vector<std::string> lines = leases_without_use(cell, after, key.prefix);
  if (lines.empty()) return;
  note(context,
       "this change cancels the waits listed below, and stops the listed holders "
       "from renewing their leases:");
  tell_lines(context, lines);
}

struct RuleOptions {
  std::string who, prefix, right;
};

void add_set(Verbs& verbs, CLI::App* group) {
  static const std::vector<std::string> kRights = {"none", "read", "use", "admin"};
  auto options = std::make_shared<RuleOptions>();
  CLI::App* app = verbs.add_under(
      group, "set", "Set a client's permission for a prefix",
      "`read` allows show, why, history, watch and get. `use` adds acquire, elect, put and\n"
      "txn. `admin` adds release-force, drain, quota, semaphore, and changing the rules\n"
      "under the prefix. The longest matching prefix applies; '' is the whole cell. `none`\n"
      "at '' bans a name, a group or a certificate. Nodes can be banned only by\n"
      "certificate, and only if the cell keeps its majority.\n"
      "\nExamples:\n"
      "  lockctl acl set alice '' admin\n"
      "  lockctl acl set @billing billing/ use");
  add_who(app, options->who);
  add_prefix(app, options->prefix, "A prefix of lock and key names, such as billing/").required();
  add_choice(app, "RIGHT", options->right, kRights, "The permission that WHO gets under PREFIX")
      .required();
  verbs.on(app, [options](Context& context) {
    const base::RuleKey key = checked_key(options->who, options->prefix);
    const auto number = std::ranges::find(kRights, options->right) - kRights.begin();
    Cell cell = context.connect();
    warn_of_losses(context, cell, key, static_cast<base::Right>(number));
    cell.set_rule(key.who, key.prefix, static_cast<Right>(number));
    return kExitDone;
  });
}

void add_rm(Verbs& verbs, CLI::App* group) {
  auto options = std::make_shared<RuleOptions>();
  CLI::App* app = verbs.add_under(group, "rm", "Remove an access rule",
                                  "Exit 1 if there is no such rule.\n"
                                  "\nExample:\n  lockctl acl rm @billing billing/");
  add_who(app, options->who);
  add_prefix(app, options->prefix, "The rule's prefix, as shown by `acl ls`").required();
  verbs.on(app, [options](Context& context) {
    const base::RuleKey key = checked_key(options->who, options->prefix);
    Cell cell = context.connect();
    warn_of_losses(context, cell, key, std::nullopt);
    if (cell.remove_rule(key.who, key.prefix)) return kExitDone;
    if (!context.globals.quiet) {
      context.complain("notHeld",
                       fmt::format("there is no rule for {} at '{}'", key.who, key.prefix));
    }
    return kExitNo;
  });
}

std::string rule_to_json(const Rule& rule) {
  return rpc::JsonWriter()
      .begin_object()
      .text("who", rule.who)
      .text("prefix", rule.prefix)
      .text("right", right_name(rule.right))
      .text("by", rule.by)
      .large("since", rule.since_ms)
      .end_object()
      .take();
}

void add_list(Verbs& verbs, CLI::App* group) {
  CLI::App* app = verbs.add_under(
      group, "ls", "List the access rules",
      "You see the rules that apply to you, and those that affect the prefixes that you\n"
      "administer.\n"
      "\nExample:\n"
      "  lockctl acl ls");
  verbs.on(app, [](Context& context) {
    const Rules rules = context.connect().rules();
    Table table({"WHO", "PREFIX", "RIGHT", "BY"});
    for (const Rule& rule : rules.rules) {
      if (context.globals.json) context.out.line(rule_to_json(rule));
      table.row({rule.who, rule.prefix.empty() ? "\"\"" : shown_name(rule.prefix),
                 std::string(right_name(rule.right)), rule.by});
    }
    if (context.globals.json) return kExitDone;
    table.print(context.out);
    if (!rules.enabled)
      note_unless_quiet(context,
                        "access rules are disabled: run `lockctl acl enable` to enforce them");
    return kExitDone;
  });
}

struct TestOptions {
  std::string who, name;
  std::vector<std::string> groups;
};

base::Principal principal_to_test(const TestOptions& options) {
  const std::string who = checked_key(options.who, options.name).who;
  base::Principal principal;
  // A group or a certificate is tested under the name ":", which no rule can have.
  const bool is_name = !who.starts_with('@') && !who.starts_with("cert:");
  principal.name = is_name ? who : ":";
  principal.local_admin = who == "unix:root";
  if (who.starts_with('@')) principal.groups.push_back(who);
  // Any name or group except * and the unix ones can come only from a certificate. Give the
  // principal a certificate, so that the rules for @tls:any apply to it.
  if (who != base::kAnybody && !who.starts_with("unix:") && !who.starts_with("@unix:")) {
    principal.certificate = who.starts_with("cert:") ? who : "cert:";
  }
  for (const std::string& group : options.groups) {
    principal.groups.push_back(group.starts_with('@') ? group : "@" + group);
  }
  return principal;
}

int test_right(Context& context, const TestOptions& options) {
  const base::Principal tested = principal_to_test(options);
  Cell cell = context.connect();
  const Rules rules = cell.rules();
  const locks::RuleTable table = table_of(rules);
  // Testing another principal needs `admin` for the name. Without it the cell may hide some of the
  // relevant rules from this caller, and the result could be wrong.
  const Identity me = cell.whoami();
  const base::Principal caller{me.name, me.groups, me.certificate, me.local_admin};
  const auto is_own = [&me](const std::string& group) {
    return std::ranges::count(me.groups, group) != 0;
  };
  const bool is_self = tested.name == me.name && std::ranges::all_of(tested.groups, is_own);
  if (rules.enabled && !is_self) {
    if (const auto refusal =
            locks::Rights(table, caller).refuse(base::Right::kAdmin, options.name)) {
      throw Error(Code::permission_denied, refusal->message, refusal->detail);
    }
  }
  const locks::Verdict verdict = table.judge(tested, options.name);
  const std::string rule = verdict.rule == nullptr ? "" : locks::rule_text(*verdict.rule);
  if (context.globals.json) {
    context.out.line(rpc::JsonWriter()
                         .begin_object()
                         .text("who", options.who)
                         .text("name", options.name)
                         .text("right", base::right_name(verdict.right))
                         .text("rule", rule)
                         .flag("enabled", rules.enabled)
                         .end_object()
                         .take());
  } else {
    const std::string why = tested.local_admin ? "root on a node's socket"
                            : rule.empty()     ? "no rule applies"
                                               : "rule: " + rule;
    context.out.line(printable(fmt::format("{} ({})", base::right_name(verdict.right), why)));
  }
  return verdict.right >= base::Right::kUse ? kExitDone : kExitNo;
}

void add_test(Verbs& verbs, CLI::App* group) {
  auto options = std::make_shared<TestOptions>();
  CLI::App* app = verbs.add_under(
      group, "test", "Show a client's permission for a lock or key, and the rule that applies",
      "Exit 0 if WHO has the `use` permission, otherwise 1. This works even before\n"
      "access control is enabled. The cell learns a client's groups only when the\n"
      "client connects, so specify the groups with --group.\n"
      "\nExample:\n"
      "  lockctl acl test alice billing/ledger --group staff");
  add_who(app, options->who);
  add_text(app, "NAME", options->name, "A lock or key; '' is the whole cell").required();
  add_texts(app, "--group", options->groups, "Assume that WHO is in this group").type_name("G");
  verbs.on(app, [options](Context& context) { return test_right(context, *options); });
}

// A5: reports the current and recent users that enabling the rules would lock out.
bool would_lock_out(const Context& context, Cell& cell, const Rules& rules) {
  const locks::RuleTable table = table_of(rules);
  std::vector<std::string> lines = leases_without_use(cell, table, "");
  std::ranges::move(recent_users_without_use(cell, table), std::back_inserter(lines));
  note_unless_quiet(context, reach_of_history(cell));
  // The cell doesn't record who made these requests.
  note_unless_quiet(context,
                    "readers, and writers of permanent keys, were not checked: use `lockctl acl "
                    "test` to check their access");
  if (lines.empty()) return false;
  note(context, "these users of the cell would lose the `use` permission:");
  tell_lines(context, lines);
  return true;
}

void add_enable(Verbs& verbs, CLI::App* group) {
  auto force = std::make_shared<bool>(false);
  CLI::App* app = verbs.add_under(
      group, "enable", "Start enforcing the access rules",
      "lockctl checks three conditions first. (1) All nodes must require TLS, except in\n"
      "a single-node cell. (2) The rules must make you an administrator. (3) Every\n"
      "client that has held or waited for a lock in the last 7 days must keep\n"
      "permission to use that lock, and so must the owner of each ephemeral key. If a\n"
      "condition is not met, lockctl reports what is missing and exits 1 without\n"
      "enabling the rules. If the history covers less than 7 days, lockctl reports how\n"
      "far back it checked.\n"
      "\nReaders, and writers of permanent keys, are not checked. Use `acl test` for them.\n"
      "\nExample:\n"
      "  lockctl acl enable");
  add_flag(app, "--force", *force, "Enable the rules even if current or recent users lose access");
  verbs.on(app, [force](Context& context) {
    Cell cell = context.connect();
    const Rules rules = cell.rules();
    if (!*force && !rules.enabled && would_lock_out(context, cell, rules)) {
      context.complain("conflict",
                       "the rules are not enabled: grant those users access "
                       "with `lockctl acl set`, or use --force");
      return kExitNo;
    }
    cell.enable_rules(true);
    // A repeated command stays silent, because cron would mail its output.
    if (!rules.enabled) note_unless_quiet(context, "access rules are enabled");
    return kExitDone;
  });
}

void add_disable(Verbs& verbs, CLI::App* group) {
  CLI::App* app = verbs.add_under(
      group, "disable", "Stop enforcing the access rules",
      "The rules are kept. Root can always run this command on a node's machine, using\n"
      "--local to connect to the unix socket. Nodes that require TLS then reject\n"
      "clients without a certificate, which lose their locks.\n"
      "\nExample:\n"
      "  lockctl acl disable");
  verbs.on(app, [](Context& context) {
    context.connect().enable_rules(false);
    return kExitDone;
  });
}

}  // namespace

void add_acl(Verbs& verbs) {
  CLI::App* group = verbs.add_group("acl", "Authorization: who may read, use and administer what",
                                    "Example:\n  lockctl acl ls");
  for (auto add : {add_set, add_rm, add_list, add_test, add_enable, add_disable}) add(verbs, group);
}

}  // namespace holdfast::cli
