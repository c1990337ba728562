// Checks reads and operator calls against the access rules that this node has applied. Commands are
// checked by the state machine instead (lockcore/locks/access.cc).
#pragma once

#include <functional>
#include <string_view>

#include "daemon/services/caller.h"
#include "daemon/services/waiting_call.h"
#include "lockcore/locks/lock_table.h"

namespace holdfast::daemon {

// Create a Reader only when building the response: the rules may change while a call waits (A9).
class Reader {
 public:
  Reader(const locks::LockTable& table, const Caller& caller)
      : who_(caller.principal(table.rules())),
        rights_(table.rights_of(who_)),
        ends_with_ca_(caller.proof().ends_with_ca) {}
  Reader(const Reader&) = delete;
  Reader& operator=(const Reader&) = delete;

  const base::Principal& who() const { return who_; }
  const locks::Rights& rights() const { return rights_; }

  // Rejects expired and banned callers. Others get lists that omit what they may not read.
  locks::Refusal refuse_list() const {
    locks::Refusal refusal = locks::first_of(locks::refuse_expired(who_), rights_.refuse_banned());
    if (refusal && ends_with_ca_) blame_expired_ca(*refusal);
    return refusal;
  }
  locks::Refusal refuse_name(std::string_view name) const {
    return locks::first_of(locks::validate_name(name), rights_.refuse(base::Right::kRead, name));
  }
  // A9: a page that can never have an item is rejected, because it would look like an empty prefix.
  locks::Refusal refuse_prefix(std::string_view prefix) const {
    return locks::first_of(locks::validate_prefix(prefix), rights_.refuse_prefix(prefix));
  }
  locks::Refusal refuse_unless_admin() const {
    return locks::first_of(refuse_list(), rights_.refuse(base::Right::kAdmin, ""));
  }

  // An access rule is visible to those it applies to, and to administrators of any name it covers.
  std::function<bool(const base::RuleRow&)> rule_filter(const locks::RuleTable& rules) const;
  bool may_see(const base::PolicyKey& policy) const;
  bool may_see(const base::EventRow& event) const;
  // Clears a deadlock's note, which names all locks in the cycle, except for administrators.
  base::EventRow without_unreadable(base::EventRow event) const;

 private:
  const base::Principal who_;
  const locks::Rights rights_;
  const bool ends_with_ca_;
};

// Rejects the call unless the caller administers the whole cell. Returns true if it was rejected.
template <class Context>
bool refuse_unless_admin(NodeAccess& access, const Caller& caller, Context& context) {
  const locks::Refusal refusal = Reader(access.node().table(), caller).refuse_unless_admin();
  if (refusal) refuse_call(access, *refusal, context.getResults());
  return refusal.has_value();
}

}  // namespace holdfast::daemon
