#include "bindings/cli/verbs/acl_users.h"

#include <fmt/format.h>

#include <map>
#include <optional>

#include "bindings/cli/text/names.h"
#include "bindings/cli/text/people.h"
#include "bindings/cli/text/text.h"
#include "rpc/tls/certificate.h"

namespace holdfast::cli {
namespace {

constexpr std::chrono::days kRecentUse{7};

bool may_use(const locks::RuleTable& rules, const Owner& owner, const std::string& lock) {
  return rules.judge(principal_of(proven_of(owner)), lock).right >= base::Right::kUse;
}

// Returns nullopt if the lease has just ended, or if the caller administers only a prefix.
std::optional<Owner> owner_of(Cell& cell, const std::string& lease) {
  try {
    return cell.lease(lease).owner;
  } catch (const Error& error) {
    if (error.code() != Code::lease_not_found && error.code() != Code::permission_denied) throw;
    return std::nullopt;
  }
}

// Returns no keys if the caller may not list them, so that the cell rejects the rule change itself.
std::vector<KeyValue> readable_keys(Cell& cell, const std::string& prefix) {
  try {
    return cell.keys(prefix);
  } catch (const Error& error) {
    if (error.code() != Code::permission_denied) throw;
    return {};
  }
}

bool is_pruned(Cell& cell) {
  try {
    cell.events({.after = 1, .limit = 1});
    return false;
  } catch (const Error& error) {
    if (error.code() != Code::compacted) throw;
    return true;
  }
}

}  // namespace

locks::RuleTable table_of(const Rules& rules) {
  locks::RuleTable table;
  for (const Rule& rule : rules.rules) {
    table.set({{rule.prefix, rule.who}, static_cast<base::Right>(rule.right), rule.by});
  }
  return table;
}

base::Principal principal_of(const Proven& proven) {
  return {proven.name, proven.groups, proven.certificate, proven.local_admin};
}

std::vector<std::string> leases_without_use(Cell& cell, const locks::RuleTable& rules,
                                            const std::string& prefix) {
  std::vector<std::string> lines;
  for (const LockInfo& lock : cell.locks(prefix)) {
    const auto look_at = [&](const auto& claim, const char* verb) {
      if (may_use(rules, claim.owner, lock.name)) return;
      lines.push_back(fmt::format("{} {} {} (lease {}, {})", proven_of(claim.owner).name, verb,
                                  shown_name(lock.name), claim.lease, where(claim.owner)));
    };
    for (const Holder& holder : lock.holders) look_at(holder, "holds");
    for (const Waiter& waiter : lock.waiters) look_at(waiter, "waits for");
  }
  std::map<std::string, std::optional<Owner>> owners;  // by lease
  for (const KeyValue& key : readable_keys(cell, prefix)) {
    if (key.lease.empty()) continue;
    const auto [entry, is_new] = owners.try_emplace(key.lease);
    if (is_new) entry->second = owner_of(cell, key.lease);
    const std::optional<Owner>& owner = entry->second;
    if (!owner || may_use(rules, *owner, key.key)) continue;
    lines.push_back(fmt::format("{} keeps the key {} (lease {}, {})", proven_of(*owner).name,
                                shown_name(key.key), key.lease, where(*owner)));
  }
  return lines;
}

std::vector<std::string> recent_users_without_use(Cell& cell, const locks::RuleTable& rules) {
  std::map<std::string, std::string> newest;  // by name, or else by host, user and program
  const auto look_at = [&](const Event& event) {
    if (event.type != "grant" && event.type != "queue") return;
    const Owner& owner = event.owner;
    const std::string name = proven_of(owner).name;
    const std::string unnamed = fmt::format("* {} {} {}", owner.host, owner.user, owner.program);
    if (name != "*") newest.erase(unnamed);  // this program has since been given an identity
    if (may_use(rules, owner, event.name)) return;
    newest[name == "*" ? unnamed : name] =
        fmt::format("{} used {} recently ({} {})", name, shown_name(event.name), where(event.owner),
                    who(event.owner));
  };
  cell.read_history({.max_age = kRecentUse}, look_at, [] {});
  std::vector<std::string> lines;
  lines.reserve(newest.size());
  for (auto& [name, line] : newest) lines.push_back(std::move(line));
  return lines;
}

std::string reach_of_history(Cell& cell) {
  if (!is_pruned(cell)) return "checked the lock users of the last 7 days: the history is complete";
  const std::vector<Event> oldest = cell.events({.limit = 1}).events;
  if (oldest.empty()) return "the history is empty, so only current users were checked";
  const std::chrono::milliseconds age{wall_now_ms() - oldest[0].at_ms};
  if (age >= kRecentUse) return "checked the lock users of the last 7 days";
  return fmt::format(
      "the history reaches back only to {}, not 7 days: users before that were not checked",
      rpc::utc_text(oldest[0].at_ms));
}

}  // namespace holdfast::cli
