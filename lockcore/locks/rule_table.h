// The access rules, and the permissions that they give a principal (docs/access.md).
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
  const base::RuleRow* rule = nullptr;  // null: no rule applies, or the caller is a local admin
};

// Formats a rule as the arguments of `lockctl acl set`, such as "@staff billing/ read".
std::string rule_text(const base::RuleRow& rule);
bool applies_to(const base::RuleRow& rule, const base::Principal& who);
// Whether a rule with this prefix covers the name. "a" covers "a" and "a/b", but not "ab".
bool reaches(std::string_view prefix, std::string_view name);
// Whether the event sets or removes a rule, or enables or disables the rules.
bool changes_rules(const base::EventRow& event);

// Stores and evaluates the access rules. Pointers to rules are valid until the table changes.
class RuleTable {
 public:
  size_t size() const { return named_.size(); }
  // Depends only on the current rules, and not on the order in which they were set.
  uint64_t checksum() const { return checksum_; }
  const base::RuleRow* find(const base::RuleKey& key) const;
  bool names(std::string_view who) const { return named_.contains(who); }  // in any rule
  void set(base::RuleRow row);
  void remove(const base::RuleKey& key);  // the rule must exist
  // Calls visit(rule) in the order of the keys, from `first` on, while it returns true.
  void visit_from(const base::RuleKey& first,
                  const std::function<bool(const base::RuleRow&)>& visit) const;

  // `name` is a lock, a key, a prefix that ends in a slash, or "" for the cell as a whole.
  Verdict judge(const base::Principal& who, std::string_view name) const;
  // The least permissive verdict among the names that a sequential put under `key` may generate.
  Verdict judge_sequence(const base::Principal& who, const std::string& key) const;
  // The verdict for a name that begins with `prefix`: for a readable one, if there is any.
  Verdict judge_prefix(const base::Principal& who, std::string_view prefix) const;
  const base::RuleRow* ban_of(const base::Principal& who) const;
  // Returns the ban that excludes a peer node, or null. Only a ban of the node's certificate
  // counts, because a ban of a name or group could exclude all nodes at once.
  const base::RuleRow* ban_of_node(const base::Principal& who) const;
  // Returns the next name at which the verdict may change, or null if there is none.
  const std::string* next_boundary(std::string_view name) const;

  void take_changes(base::Changes<base::RuleRow, base::RuleKey>& out);
  void mark_recorded() { changed_.clear(); }

 private:
  using RulesOfPrefix = std::map<std::string, base::RuleRow, std::less<>>;  // by who
  const base::RuleRow* ban_for(std::string_view who) const;
  const base::RuleRow* rule_at(std::string_view prefix, const base::Principal& who) const;

  std::map<std::string, RulesOfPrefix, std::less<>> by_prefix_;
  std::multiset<std::string, std::less<>> named_;       // the `who` of each rule
  std::multiset<std::string, std::less<>> boundaries_;  // where each prefix begins and ends
  std::set<std::string, std::less<>> banned_;           // the `who` of each `none` at ""
  std::map<base::RuleKey, bool> changed_;               // the value: whether state.db has the rule
  uint64_t checksum_ = 0;                               // the XOR of the rules' checksums
};

// One principal's current permissions. This is a view: the table and the principal must outlive it.
class Rights {
 public:
  Rights() = default;  // the rules are disabled: everybody may do everything
  Rights(const RuleTable& rules, const base::Principal& who) : rules_(&rules), who_(&who) {}

  bool may(base::Right right, std::string_view name) const;
  bool may_read(std::string_view name) const { return may(base::Right::kRead, name); }
  bool is_admin() const { return may(base::Right::kAdmin, ""); }
  bool has_name_of(const base::Owner& owner) const;
  bool is_owner(const base::Owner& owner) const { return has_name_of(owner) || is_admin(); }

  // These functions return an error that names the missing permission and the rule, or nullopt.
  Refusal refuse(base::Right right, std::string_view name) const;
  Refusal refuse_sequence(const std::string& key) const;
  Refusal refuse_prefix(std::string_view prefix) const;  // refuses if no name under it is readable
  Refusal refuse_banned() const;
  Refusal refuse_without_use() const;  // refuses a principal that has `use` nowhere
  // Only a lease's owner or an administrator may use it, unless the owner is unauthenticated.
  Refusal refuse_lease(const base::LeaseRow& lease) const;

  // Returns the first entry from `entry` on that the principal may read, in a table sorted by name.
  // It skips whole ranges of unreadable names, so they add no cost per name.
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

// A11: the owner of an expired certificate may renew and release, but can't acquire anything new.
Refusal refuse_expired(const base::Principal& who);

}  // namespace holdfast::locks
