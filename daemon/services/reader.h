// The caller of a read or of an operator's call, before the rules as this node has applied them.
// Commands are judged by the state machine instead (lockcore/locks/access.cc).
#pragma once

#include <functional>
#include <string_view>

#include "daemon/services/caller.h"
#include "daemon/services/waiting_call.h"
#include "lockcore/locks/lock_table.h"

namespace holdfast::daemon {

// Make one at the moment of the answer: the rules may change while a call waits (A9).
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

  // A list leaves out what the caller may not read. Only these callers get none at all.
  locks::Refusal refuse_list() const {
    locks::Refusal refusal = locks::first_of(locks::refuse_expired(who_), rights_.refuse_banned());
    if (refusal && ends_with_ca_) blame_expired_ca(*refusal);
    return refusal;
  }
  locks::Refusal refuse_name(std::string_view name) const {
    return locks::first_of(locks::validate_name(name), rights_.refuse(base::Right::kRead, name));
  }
  locks::Refusal refuse_unless_admin() const {
    return locks::first_of(refuse_list(), rights_.refuse(base::Right::kAdmin, ""));
  }

  // A rule is shown to those to whom it applies, and to the administrators of what it reaches.
  std::function<bool(const base::RuleRow&)> rule_filter(const locks::RuleTable& rules) const;
  bool may_see(const base::PolicyKey& policy) const;
  bool may_see(const base::EventRow& event) const;
  // The note of a deadlock names all locks of the cycle.
  base::EventRow without_unreadable(base::EventRow event) const;

 private:
  const base::Principal who_;
  const locks::Rights rights_;
  const bool ends_with_ca_;
};

// Answers the call with a refusal, unless the caller administers the whole cell. True: it did.
template <class Context>
bool refuse_unless_admin(NodeAccess& access, const Caller& caller, Context& context) {
  const locks::Refusal refusal = Reader(access.node().table(), caller).refuse_unless_admin();
  if (refusal) refuse_call(access, *refusal, context.getResults());
  return refusal.has_value();
}

}  // namespace holdfast::daemon
