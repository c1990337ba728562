// The rules of access, for the simple model: every question scans all of them.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>

#include "lockcore/base/principal.h"
#include "lockcore/base/state_rows.h"

namespace holdfast::locks {

struct ModelRules {
  using Right = base::Right;

  bool enabled = false;
  std::map<base::RuleKey, Right> rules;

  bool operator==(const ModelRules&) const = default;

  bool may(const base::Principal& who, Right needed, const std::string& name) const {
    return !enabled || right_of(who, name) >= needed;
  }
  bool may_use_something(const base::Principal& who) const {
    return may(who, Right::kUse, "") || std::ranges::any_of(rules, [&](const auto& rule) {
             return may(who, Right::kUse, rule.first.prefix);
           });
  }
  bool may_act_for(const base::Principal& who, const base::Principal& owner) const {
    return owner.name == "*" || owner.name == who.name || may(who, Right::kAdmin, "");
  }
  bool is_banned(const base::Principal& who) const { return enabled && has_ban(who); }

  Right right_of(const base::Principal& who, const std::string& name) const {
    if (who.local_admin) return Right::kAdmin;
    if (has_ban(who)) return Right::kNone;
    Right right = Right::kNone;
    for (size_t length = 0; length <= name.size() && right != Right::kAdmin; ++length) {
      const bool is_boundary =
          length == 0 || length == name.size() || name[length] == '/' || name[length - 1] == '/';
      if (is_boundary) right = right_at(who, name.substr(0, length)).value_or(right);
    }
    return right;
  }

 private:
  std::optional<Right> rule(const std::string& prefix, const std::string& who) const {
    const auto found = rules.find({prefix, who});
    return found == rules.end() ? std::nullopt : std::optional(found->second);
  }
  std::optional<Right> right_at(const base::Principal& who, const std::string& prefix) const {
    if (const auto right = rule(prefix, who.certificate)) return right;
    if (const auto right = rule(prefix, who.name)) return right;
    std::optional<Right> best;
    for (const std::string& group : who.groups) best = std::max(best, rule(prefix, group));
    if (!who.certificate.empty()) best = std::max(best, rule(prefix, "@tls:any"));
    return best ? best : rule(prefix, "*");
  }
  bool has_ban(const base::Principal& who) const {
    if (who.name == "*" || who.local_admin) return false;
    const auto bans = [this](const std::string& named) { return rule("", named) == Right::kNone; };
    if (!who.certificate.empty() && bans("@tls:any")) return true;
    return bans(who.name) || bans(who.certificate) || std::ranges::any_of(who.groups, bans);
  }
};

}  // namespace holdfast::locks
