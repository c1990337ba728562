#include "lockcore/locks/rule_table.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/checksum.h"
#include "lockcore/base/error_text.h"
#include "lockcore/base/lease_text.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"

namespace holdfast::locks {

using base::Principal;
using base::Right;
using base::RuleRow;

namespace {

bool has_certificate(const Principal& who) {
  return who.is_named() && !who.certificate.empty();
}

}  // namespace

std::string rule_text(const RuleRow& rule) {
  return fmt::format("{} {} {}", rule.key.who, rule.key.prefix.empty() ? "\"\"" : rule.key.prefix,
                     base::right_name(rule.right));
}

bool applies_to(const RuleRow& rule, const Principal& who) {
  const std::string& named = rule.key.who;
  if (named == base::kAnyCertificate && has_certificate(who)) return true;
  return named == base::kAnybody || named == who.name || named == who.certificate ||
         std::ranges::find(who.groups, named) != who.groups.end();
}

bool reaches(std::string_view prefix, std::string_view name) {
  if (!name.starts_with(prefix)) return false;
  return prefix.empty() || prefix.back() == '/' || name.size() == prefix.size() ||
         name[prefix.size()] == '/';
}

bool changes_rules(const base::EventRow& event) {
  return event.type == base::EventType::kPolicy &&
         std::string_view(event.cause).starts_with("rule");
}

// -- the table ------------------------------------------------------------------------------------

namespace {

// The names at which a rule with this prefix begins or ceases to apply. '0' follows '/'.
std::vector<std::string> boundaries_of(const std::string& prefix) {
  if (prefix.empty()) return {};
  if (prefix.back() == '/') return {prefix, prefix.substr(0, prefix.size() - 1) + '0'};
  return {prefix, prefix + '\0', prefix + '/', prefix + '0'};
}

// The next shorter prefix that covers this one: "a/b", "a/", "a", "".
std::string_view shorter_prefix(std::string_view prefix) {
  if (prefix.back() == '/') return prefix.substr(0, prefix.size() - 1);
  const size_t slash = prefix.rfind('/');
  return slash == std::string_view::npos ? std::string_view() : prefix.substr(0, slash + 1);
}

// A9: every reader sees the table's checksum. The time makes it harder to guess rules from that.
uint64_t checksum_of(const RuleRow& rule) {
  return base::checksum(rule_text(rule), rule.since_wall_ms);
}

}  // namespace

const RuleRow* RuleTable::find(const base::RuleKey& key) const {
  const auto rules = by_prefix_.find(key.prefix);
  if (rules == by_prefix_.end()) return nullptr;
  const auto rule = rules->second.find(key.who);
  return rule == rules->second.end() ? nullptr : &rule->second;
}

void RuleTable::set(RuleRow row) {
  const bool exists = find(row.key) != nullptr;
  changed_.try_emplace(row.key, exists);
  if (!exists) {
    named_.insert(row.key.who);
    for (std::string& boundary : boundaries_of(row.key.prefix)) {
      boundaries_.insert(std::move(boundary));
    }
  }
  if (row.key.prefix.empty()) {
    banned_.erase(row.key.who);
    if (row.right == Right::kNone) banned_.insert(row.key.who);
  }
  RuleRow& place = by_prefix_[row.key.prefix][row.key.who];
  if (exists) checksum_ ^= checksum_of(place);
  checksum_ ^= checksum_of(row);
  place = std::move(row);
}

void RuleTable::remove(const base::RuleKey& key) {
  HF_ASSERT(find(key) != nullptr);
  checksum_ ^= checksum_of(*find(key));
  changed_.try_emplace(key, true);
  named_.erase(named_.find(key.who));
  if (key.prefix.empty()) banned_.erase(key.who);
  for (const std::string& boundary : boundaries_of(key.prefix)) {
    boundaries_.erase(boundaries_.find(boundary));
  }
  const auto rules = by_prefix_.find(key.prefix);
  rules->second.erase(key.who);
  if (rules->second.empty()) by_prefix_.erase(rules);
}

void RuleTable::visit_from(const base::RuleKey& first,
                           const std::function<bool(const RuleRow&)>& visit) const {
  for (auto rules = by_prefix_.lower_bound(first.prefix); rules != by_prefix_.end(); ++rules) {
    for (const auto& [who, rule] : rules->second) {
      if (rule.key >= first && !visit(rule)) return;
    }
  }
}

void RuleTable::take_changes(base::Changes<RuleRow, base::RuleKey>& out) {
  for (const auto& [key, is_recorded] : std::exchange(changed_, {})) {
    if (const RuleRow* rule = find(key)) {
      out.put.push_back(*rule);
    } else if (is_recorded && !HF_MUTANT(removed_rule_stays_recorded)) {
      out.erase.push_back(key);
    }
  }
}

const std::string* RuleTable::next_boundary(std::string_view name) const {
  const auto next = boundaries_.upper_bound(name);
  return next == boundaries_.end() ? nullptr : &*next;
}

// -- verdicts -------------------------------------------------------------------------------------

// The most specific rule wins: certificate, then name, then most permissive group, then everybody.
const RuleRow* RuleTable::rule_at(std::string_view prefix, const Principal& who) const {
  const auto rules = by_prefix_.find(prefix);
  if (rules == by_prefix_.end()) return nullptr;
  const auto rule_for = [&rules](std::string_view named) -> const RuleRow* {
    const auto rule = rules->second.find(named);
    return rule == rules->second.end() ? nullptr : &rule->second;
  };
  if (const RuleRow* rule = rule_for(who.certificate)) return rule;
  const RuleRow* best = who.is_named() ? rule_for(who.name) : nullptr;
  if (best != nullptr && !HF_MUTANT(group_wins_over_name)) return best;
  const auto consider = [&](std::string_view group) {
    const RuleRow* rule = rule_for(group);
    if (rule != nullptr && (best == nullptr || rule->right > best->right)) best = rule;
  };
  for (const std::string& group : who.groups) consider(group);
  if (has_certificate(who)) consider(base::kAnyCertificate);
  return best != nullptr ? best : rule_for(base::kAnybody);
}

const RuleRow* RuleTable::ban_for(std::string_view who) const {
  return banned_.contains(who) ? find({"", std::string(who)}) : nullptr;
}

// A4: `none` at "" is a ban, which overrides all other rules, unless it is the rule for everybody.
const RuleRow* RuleTable::ban_of(const Principal& who) const {
  if (banned_.empty() || !who.is_named() || who.local_admin) return nullptr;
  if (HF_MUTANT(ban_is_a_plain_rule)) return nullptr;
  if (const RuleRow* ban = ban_for(who.certificate)) return ban;
  for (const std::string& group : who.groups) {
    if (const RuleRow* ban = ban_for(group)) return ban;
  }
  if (const RuleRow* ban = ban_for(who.name)) return ban;
  return has_certificate(who) ? ban_for(base::kAnyCertificate) : nullptr;
}

const RuleRow* RuleTable::ban_of_node(const Principal& who) const {
  if (const RuleRow* ban = ban_for(who.certificate)) return ban;
  for (const std::string& group : who.groups) {
    const RuleRow* ban = base::is_certificate(group) ? ban_for(group) : nullptr;
    if (ban != nullptr) return ban;
  }
  return nullptr;
}

Verdict RuleTable::judge(const Principal& who, std::string_view name) const {
  if (who.local_admin) return {Right::kAdmin, nullptr};
  if (const RuleRow* ban = ban_of(who)) return {Right::kNone, ban};
  Verdict longest;
  for (std::string_view prefix = name;; prefix = shorter_prefix(prefix)) {
    if (const RuleRow* rule = rule_at(prefix, who)) {
      // A4: a rule with a longer prefix never reduces `admin`. Otherwise the administrator of
      // "a/b/" could lock the administrator of "a/" out of that subtree.
      const bool is_reduced = longest.rule != nullptr && HF_MUTANT(admin_is_reduced);
      if (rule->right == Right::kAdmin && !is_reduced) return {Right::kAdmin, rule};
      if (longest.rule == nullptr) longest = {rule->right, rule};
    }
    if (prefix.empty()) return longest;
  }
}

// A9: the names that a sequential put can generate all have the same verdict, except those that are
// themselves the prefix of a rule. So judge one ordinary name, and each of the exceptions.
Verdict RuleTable::judge_sequence(const Principal& who, const std::string& key) const {
  const std::string never_given = key + std::string(base::kSequenceDigits, '0');
  Verdict worst = judge(who, never_given);
  for (auto rules = by_prefix_.lower_bound(never_given);
       rules != by_prefix_.end() && rules->first.starts_with(key); ++rules) {
    const bool is_numbered =
        rules->first.size() == never_given.size() &&
        rules->first.find_first_not_of("0123456789", key.size()) == std::string::npos;
    if (!is_numbered) continue;
    const Verdict verdict = judge(who, rules->first);
    if (verdict.right < worst.right) worst = verdict;
  }
  return worst;
}

// A name's verdict is that of a rule's prefix under `prefix`, or else depends only on the rules
// above. No rule has a control character, so the name that is judged first matches only those.
Verdict RuleTable::judge_prefix(const Principal& who, std::string_view prefix) const {
  Verdict best = judge(who, std::string(prefix) + '\1');
  for (auto rules = by_prefix_.lower_bound(prefix);
       best.right < Right::kRead && rules != by_prefix_.end() && rules->first.starts_with(prefix);
       ++rules) {
    const Verdict verdict = judge(who, rules->first);
    if (verdict.right > best.right) best = verdict;
  }
  return best;
}

// -- refusals -------------------------------------------------------------------------------------

namespace {

std::string caller_text(const Principal& who) {
  return who.is_named() ? who.name : "a caller without a proven name (*)";
}

const char* verb_of(Right right) {
  return right == Right::kAdmin ? "administer" : base::right_name(right);
}

// "alice may read billing/ledger but not use it (rule: @staff billing/ read)"
Refusal refuse_by(const Verdict& verdict, const Principal& who, Right needed,
                  std::string_view name) {
  if (verdict.right >= needed) return std::nullopt;
  const std::string_view what = name.empty() ? "the whole cell" : name;
  const std::string rule = verdict.rule == nullptr ? "" : rule_text(*verdict.rule);
  const std::string lack =
      verdict.right == Right::kNone
          ? fmt::format("may not {} {}", verb_of(needed), what)
          : fmt::format("may {} {} but not {} it", verb_of(verdict.right), what, verb_of(needed));
  const std::string why = rule.empty()
                              ? fmt::format("no rule gives the right {}", base::right_name(needed))
                              : "rule: " + rule;
  return base::Error{base::ErrorCode::kPermissionDenied,
                     fmt::format("{} {} ({})", caller_text(who), lack, why),
                     {{"name", std::string(name)},
                      {"who", who.name},
                      {"needs", base::right_name(needed)},
                      {"rule", rule}}};
}

}  // namespace

bool Rights::may(Right right, std::string_view name) const {
  return rules_ == nullptr || rules_->judge(*who_, name).right >= right;
}

bool Rights::has_name_of(const base::Owner& owner) const {
  return who_ != nullptr && who_->is_named() && owner.proven.name == who_->name;
}

Refusal Rights::refuse(Right right, std::string_view name) const {
  if (rules_ == nullptr) return std::nullopt;
  return refuse_by(rules_->judge(*who_, name), *who_, right, name);
}

Refusal Rights::refuse_sequence(const std::string& key) const {
  if (rules_ == nullptr) return std::nullopt;
  return refuse_by(rules_->judge_sequence(*who_, key), *who_, Right::kUse, key);
}

Refusal Rights::refuse_prefix(std::string_view prefix) const {
  if (rules_ == nullptr) return std::nullopt;
  return refuse_by(rules_->judge_prefix(*who_, prefix), *who_, Right::kRead, prefix);
}

Refusal Rights::refuse_banned() const {
  const RuleRow* ban = rules_ == nullptr ? nullptr : rules_->ban_of(*who_);
  if (ban == nullptr) return std::nullopt;
  return base::Error{
      base::ErrorCode::kPermissionDenied,
      fmt::format("{} is banned, and may use nothing (rule: {})", who_->name, rule_text(*ban)),
      {{"name", ""}, {"who", who_->name}, {"needs", "use"}, {"rule", rule_text(*ban)}}};
}

Refusal Rights::refuse_without_use() const {
  if (may(Right::kUse, "")) return std::nullopt;
  constexpr size_t kRulesTold = 3;
  std::vector<std::string> told;
  bool may_use = false;
  rules_->visit_from({}, [&](const RuleRow& rule) {
    if (!applies_to(rule, *who_)) return true;
    if (told.size() < kRulesTold) told.push_back(rule_text(rule));
    may_use = rule.right >= Right::kUse && may(Right::kUse, rule.key.prefix);
    return !may_use;
  });
  if (may_use) return std::nullopt;
  const std::string rules = fmt::to_string(fmt::join(told, "; "));
  return base::Error{base::ErrorCode::kPermissionDenied,
                     fmt::format("{} may not use any lock or key ({})", caller_text(*who_),
                                 told.empty() ? "no rule gives the right use" : "rule: " + rules),
                     {{"name", ""}, {"who", who_->name}, {"needs", "use"}, {"rule", rules}}};
}

Refusal Rights::refuse_lease(const base::LeaseRow& lease) const {
  if (!lease.owner->proven.is_named() || is_owner(*lease.owner)) return std::nullopt;
  if (HF_MUTANT(lease_is_anybodys)) return std::nullopt;
  Refusal refusal = refuse(Right::kAdmin, "");
  refusal->message = fmt::format("lease {} belongs to another name, and {}",
                                 base::lease_text(lease.id), refusal->message);
  return refusal;
}

Refusal refuse_expired(const Principal& who) {
  if (!who.expired || HF_MUTANT(expired_gets_more)) return std::nullopt;
  return base::Error{base::ErrorCode::kUnauthenticated,
                     base::stored_expiry_refusal(who.name),
                     {{"name", ""}, {"who", who.name}}};
}

}  // namespace holdfast::locks
