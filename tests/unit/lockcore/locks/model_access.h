// Which commands the simple model refuses for who sends them.
#pragma once

#include <algorithm>
#include <string>
#include <variant>

#include "lockcore/base/limits.h"
#include "tests/unit/lockcore/locks/model_state.h"

namespace holdfast::locks {

class ModelAccess : public ModelState {
 protected:
  static constexpr const char* kDenied = "error permissionDenied";

  // The outcomes of these two are empty if nothing is refused.
  std::string refuse_stranger(const ClientState& client, const base::Principal& by) const {
    if (has_level_5_ && is_expired_stranger(by, client.by)) return "error unavailable";
    if (!rules_.enabled) return "";
    if (client.by.name != by.name) return "error unavailable";
    return client.by.certificate != by.certificate && rules_.is_banned(by) ? kDenied : "";
  }
  std::string refuse(const Command& command) {
    const base::Principal& by = command.by;
    if (by.expired &&
        !is_one_of<RegisterClient, ForgetClient, CancelWait, CloseLease, Release>(command.body)) {
      return note_refusal("error unauthenticated");
    }
    const auto* close = std::get_if<CloseLease>(&command.body);
    const auto* release = std::get_if<Release>(&command.body);
    const base::LeaseId lease = close ? close->lease : release ? release->lease : base::LeaseId{};
    if (has_level_5_ && has_lease(lease) && is_expired_stranger(by, name_of(lease.value))) {
      return note_refusal("error unauthenticated");
    }
    if (!rules_.enabled) return "";
    const bool is_allowed =
        std::visit([&](const auto& body) { return allows(by, body); }, command.body);
    return is_allowed && !rules_.is_banned(by) ? "" : note_refusal(kDenied);
  }

  uint64_t refusals_until_ = 0;

 private:
  template <class... Bodies>
  static bool is_one_of(const Body& body) {
    return (std::holds_alternative<Bodies>(body) || ...);
  }
  std::string note_refusal(const char* outcome) {
    const uint64_t ahead = std::max(refusals_until_, now_) - now_ + base::kRefusalNoteEveryMs;
    if (ahead <= base::kRefusalsNotedAtOnce * base::kRefusalNoteEveryMs) {
      refusals_until_ = now_ + ahead;
      note(EventType::kPolicy, kAnyName);
    }
    return outcome;
  }

  using Who = base::Principal;
  bool owns(const Who& by, base::LeaseId lease) const {
    return !has_lease(lease) || rules_.may_act_for(by, name_of(lease.value));
  }
  bool uses(const Who& by, const std::string& name) const {
    return rules_.may(by, Right::kUse, name);
  }
  bool administers(const Who& by, const std::string& name) const {
    return rules_.may(by, Right::kAdmin, name);
  }
  bool administers_prefix(const Who& by, const std::string& prefix) const {
    return administers(by, prefix.ends_with('/') ? prefix : "");
  }

  bool allows(const Who& by, const RegisterClient&) const { return rules_.may_use_something(by); }
  bool allows(const Who& by, const OpenLease&) const { return rules_.may_use_something(by); }
  bool allows(const Who& by, const AdoptLease& body) const {
    return owns(by, body.lease) && rules_.may_use_something(by);
  }
  bool allows(const Who& by, const ClaimLease& body) const { return owns(by, body.lease); }
  bool allows(const Who& by, const SetLeaseTtl& body) const { return owns(by, body.lease); }
  bool allows(const Who& by, const CloseLease& body) const { return owns(by, body.lease); }
  bool allows(const Who& by, const Acquire& body) const {
    return owns(by, body.lease) && std::ranges::all_of(body.locks, [&](const LockRequest& lock) {
             return uses(by, lock.name) &&
                    (!has_lease(body.lease) || uses(name_of(body.lease.value), lock.name));
           });
  }
  bool allows(const Who& by, const Release& body) const {
    const bool is_held_so = std::ranges::any_of(claims_, [&](const Claim& c) {
      return c.token == body.token.value && c.lock == body.lock && c.lease == body.lease.value;
    });
    return owns(by, body.lease) && (is_held_so || is_forced(body.lock, body.token, body.lease) ||
                                    rules_.may(by, Right::kRead, body.lock));
  }
  bool allows(const Who& by, const Convert& body) const {
    return owns(by, body.lease) && uses(by, body.lock);
  }
  bool allows(const Who& by, const SetHoldValue& body) const {
    return owns(by, body.lease) && uses(by, body.lock);
  }
  bool allows(const Who& by, const Txn& body) const {
    const auto reads = [&](const auto& part) { return rules_.may(by, Right::kRead, part.key); };
    const auto does = [&](const TxnOp& op) {
      if (op.kind == TxnOp::Kind::kGet) return reads(op);
      const std::string key = op.sequential ? op.key + "0000000001" : op.key;
      return uses(by, key) && owns(by, op.lease) &&
             (!has_lease(op.lease) || uses(name_of(op.lease.value), key));
    };
    return std::ranges::all_of(body.compare, reads) && std::ranges::all_of(body.then, does) &&
           std::ranges::all_of(body.orelse, does);
  }
  bool allows(const Who& by, const ForceRelease& body) const { return administers(by, body.lock); }
  bool allows(const Who& by, const SetCapacity& body) const { return administers(by, body.lock); }
  bool allows(const Who& by, const SetPolicy& body) const {
    return administers_prefix(by,
                              body.key.kind == base::PolicyKind::kOwnerQuota ? "" : body.key.name);
  }
  bool allows(const Who& by, const SetRule& body) const {
    return administers_prefix(by, body.key.prefix);
  }
  bool allows(const Who& by, const EnableRules&) const { return administers(by, ""); }
  template <class Other>
  bool allows(const Who&, const Other&) const {
    static_assert(Other::kTraits.needs == Needs::kNothing, "the model must know this right too");
    return true;
  }
};

}  // namespace holdfast::locks
