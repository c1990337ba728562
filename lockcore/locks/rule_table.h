// The rules of access, and what they allow a principal (docs/access.md).
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "lockcore/base/principal.h"
#include "lockcore/base/state_rows.h"
#include "lockcore/locks/validate.h"

namespace holdfast::locks {

struct Verdict {
  base::Right right = base::Right::kNone;
  const base::RuleRow* rule = nullptr;  // null: no rule applies, or a local administrator asks
};

// As `lockctl acl set` takes it: "@staff billing/ read".
std::string rule_text(const base::RuleRow& rule);
// Is the rule for this name, one of its groups, its certificate, or for everybody?
bool applies_to(const base::RuleRow& rule, const base::Principal& who);
// Does a rule with this prefix reach the name? "a" reaches "a" and "a/b", but not "ab".
bool reaches(std::string_view prefix, std::string_view name);

// Pointers to rules are good until the table changes.
class RuleTable {
 public:
  size_t size() const { return named_.size(); }
  const base::RuleRow* find(const base::RuleKey& key) const;
  bool names(std::string_view who) const { return named_.contains(who); }  // in any rule
  void set(base::RuleRow row);
  void remove(const base::RuleKey& key);  // it exists
  // Calls visit(rule) in the order of the keys, from `first` on, while it returns true.
  void visit_from(const base::RuleKey& first,
                  const std::function<bool(const base::RuleRow&)>& visit) const;

  // `name` is a lock, a key, a prefix that ends in a slash, or "" for the cell as a whole.
  Verdict judge(const base::Principal& who, std::string_view name) const;
  // The worst verdict of all the names that a sequential put under this key may get.
  Verdict judge_sequence(const base::Principal& who, const std::string& key) const;
  const base::RuleRow* ban_of(const base::Principal& who) const;
  // Only the ban of its own certificate cuts a node off. All nodes may share a name or a group.
  const base::RuleRow* ban_of_node(const base::Principal& who) const;
  // All names from this one up to the result have the same verdict. Null: all later names have.
  const std::string* next_boundary(std::string_view name) const;

  void take_changes(base::Changes<base::RuleRow, base::RuleKey>& out);
  void mark_recorded() { changed_.clear(); }

 private:
  using RulesOfPrefix = std::map<std::string, base::RuleRow, std::less<>>;  // by who
  const base::RuleRow* ban_for(std::string_view who) const;
  const base::RuleRow* rule_at(std::string_view prefix, const base::Principal& who) const;

  std::map<std::string, RulesOfPrefix, std::less<>> by_prefix_;
  std::multiset<std::string, std::less<>> named_;       // the who of each rule
  std::multiset<std::string, std::less<>> boundaries_;  // where each prefix begins and ends
  std::map<base::RuleKey, bool> changed_;               // and whether state.db has the rule
};

// What one principal may do, as of now. A view: the table and the principal must outlive it.
class Rights {
 public:
  Rights() = default;  // the rules are disabled: everybody may do everything
  Rights(const RuleTable& rules, const base::Principal& who) : rules_(&rules), who_(&who) {}

  bool may(base::Right right, std::string_view name) const;
  bool may_read(std::string_view name) const { return may(base::Right::kRead, name); }
  bool is_admin() const { return may(base::Right::kAdmin, ""); }
  bool has_name_of(const base::Owner& owner) const;
  bool is_owner(const base::Owner& owner) const { return is_admin() || has_name_of(owner); }

  // Each refusal names the missing right and the rule.
  Refusal refuse(base::Right right, std::string_view name) const;
  Refusal refuse_sequence(const std::string& key) const;
  Refusal refuse_banned() const;
  Refusal refuse_without_use() const;  // the principal may use nothing at all
  // A lease belongs to its name. One without a name belongs to everybody who knows its id.
  Refusal refuse_lease(const base::LeaseRow& lease) const;

  // For a walk through a table in the order of its names: the first entry from `entry` on that the
  // principal may read. It jumps over the others, so hidden names cost nothing.
  template <class Map, class Iterator>
  Iterator first_readable(Map& table, Iterator entry) const {
    while (entry != table.end() && !may_read(entry->first)) {
      const std::string* boundary = rules_->next_boundary(entry->first);
      entry = boundary == nullptr ? table.end() : table.lower_bound(std::string_view(*boundary));
    }
    return entry;
  }

 private:
  const RuleTable* rules_ = nullptr;
  const base::Principal* who_ = nullptr;
};

// A11: the owner of an expired certificate may renew and release, and gets nothing new.
Refusal refuse_expired(const base::Principal& who);

}  // namespace holdfast::locks
