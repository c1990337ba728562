#include "daemon/services/reader.h"

#include <set>

namespace holdfast::daemon {

using base::Right;

std::function<bool(const base::RuleRow&)> Reader::rule_filter(const locks::RuleTable& rules) const {
  std::set<std::string, std::less<>> above;  // parents of the prefixes that the caller administers
  rules.visit_from({}, [&](const base::RuleRow& rule) {
    const std::string_view own = rule.key.prefix;
    if (rule.right != Right::kAdmin || !locks::applies_to(rule, who_)) return true;
    if (!rights_.may(Right::kAdmin, own)) return true;
    for (size_t length = 0; length < own.size(); ++length) {
      if (locks::reaches(own.substr(0, length), own)) above.emplace(own.substr(0, length));
    }
    return true;
  });
  return [this, above = std::move(above)](const base::RuleRow& rule) {
    return locks::applies_to(rule, who_) || rights_.may(Right::kAdmin, rule.key.prefix) ||
           above.contains(rule.key.prefix);
  };
}

bool Reader::may_see(const base::PolicyKey& policy) const {
  if (policy.kind != base::PolicyKind::kOwnerQuota) return rights_.may_read(policy.name);
  return policy.name == who_.name || rights_.is_admin();
}

bool Reader::may_see(const base::EventRow& event) const {
  if (rights_.is_admin()) return true;
  if (event.type == base::EventType::kMember) return false;
  if (event.type == base::EventType::kPolicy) {
    const std::string_view cause = event.cause;
    // Only administrators see quota events, because a quota's name may be a user's identity.
    if (cause.starts_with("quota")) return false;
    if (locks::changes_rules(event) || cause == "refused")
      return rights_.may(Right::kAdmin, event.name);
    return rights_.may_read(event.name);
  }
  if (event.name.empty()) return event.owner != nullptr && rights_.is_owner(*event.owner);
  return rights_.may_read(event.name);
}

base::EventRow Reader::without_unreadable(base::EventRow event) const {
  if (event.type == base::EventType::kDeadlock && !rights_.is_admin()) event.note.clear();
  return event;
}

}  // namespace holdfast::daemon
