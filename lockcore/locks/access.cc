// Checks whether a command's caller has permission to execute it.
//
// A6: apply() checks permissions after it has looked for a stored response. If the leader checked
// them before logging the command, it might use outdated rules, or reject the retry of a command
// that has already been executed. Its error would then falsely claim "no effect".
#include <algorithm>
#include <type_traits>

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/locks/lock_table_state.h"
#include "lockcore/locks/refusal.h"

namespace holdfast::locks {

using base::Right;

namespace {

// Checks a command against the access rules. Each Needs::kOwnCheck command has a check() overload.
struct AccessCheck {
  const Rights caller;
  const RuleTable& rules;
  const LeaseTable& leases;
  const ClaimTable& claims;

  template <class Body>
  Refusal operator()(const Body& body) const {
    constexpr Needs kNeeds = Body::kTraits.needs;
    if constexpr (kNeeds == Needs::kOwnCheck) {
      return check(body);
    } else {
      if constexpr (requires { body.lease; }) {
        if (auto refusal = check_lease(body.lease)) return refusal;
      }
      if constexpr (kNeeds == Needs::kUseOfLock) return caller.refuse(Right::kUse, body.lock);
      if constexpr (kNeeds == Needs::kAdminOfLock) {
        return caller.refuse(HF_MUTANT(user_forces) ? Right::kUse : Right::kAdmin, body.lock);
      }
      if constexpr (kNeeds == Needs::kAdminOfCell) return caller.refuse(Right::kAdmin, "");
      return std::nullopt;
    }
  }

 private:
  // A missing lease is not refused here, because the command itself reports that error.
  Refusal check_lease(base::LeaseId id) const {
    const Lease* lease = leases.find(id);
    return lease == nullptr || lease->row.ended != 0 ? std::nullopt
                                                     : caller.refuse_lease(lease->row);
  }

  // The permissions of the lease's owner. A new hold or key needs them as well as the caller's,
  // because a lease can't be renewed while it has anything that its owner may not use (A8).
  Rights rights_of_lease(base::LeaseId id) const {
    const Lease* lease = leases.find(id);
    return lease == nullptr || lease->row.ended != 0 ? Rights()
                                                     : Rights(rules, lease->row.owner->proven);
  }

  // A6: without this check, any unauthenticated client could fill the cell with clients and leases.
  Refusal check(const RegisterClient&) const {
    return HF_MUTANT(anybody_registers) ? std::nullopt : caller.refuse_without_use();
  }
  Refusal check(const OpenLease&) const { return caller.refuse_without_use(); }

  Refusal check(const AdoptLease& body) const {
    return first_of(check_lease(body.lease), caller.refuse_without_use());
  }
  Refusal check(const ClaimLease& body) const { return check_lease(body.lease); }

  Refusal check(const Acquire& body) const {
    if (auto refusal = check_lease(body.lease)) return refusal;
    const Rights of_lease = rights_of_lease(body.lease);
    for (const LockRequest& lock : body.locks) {
      if (auto refusal = caller.refuse(Right::kUse, lock.name)) return refusal;
      if (auto refusal = of_lease.refuse(Right::kUse, lock.name)) return refusal;
      if (HF_MUTANT(first_lock_decides)) break;
    }
    return std::nullopt;
  }

  // A holder may always release its lock. Other callers need `read`, because the error for a wrong
  // token reveals the holder.
  Refusal check(const Release& body) const {
    if (auto refusal = check_lease(body.lease)) return refusal;
    const Claim* hold = claims.find_hold(body.lock, body.token);
    if (hold != nullptr && hold->lease->row.id == body.lease) return std::nullopt;
    const base::ForcedHoldRow* forced = claims.forced().find(body.lock, body.token);
    if (forced != nullptr && forced->lease == body.lease) return std::nullopt;
    return caller.refuse(Right::kRead, body.lock);
  }

  // A9: the caller needs permission for both branches of a transaction, whichever is taken.
  Refusal check(const Txn& body) const {
    for (const Compare& compare : body.compare) {
      if (auto refusal = caller.refuse(Right::kRead, compare.key)) return refusal;
    }
    for (const auto* branch : {&body.then, &body.orelse}) {
      for (const TxnOp& op : *branch) {
        const Right needed = op.kind == TxnOp::Kind::kGet ? Right::kRead : Right::kUse;
        const auto refuse = [&](const Rights& rights) {
          return op.sequential ? rights.refuse_sequence(op.key) : rights.refuse(needed, op.key);
        };
        if (auto refusal = first_of(refuse(caller), check_lease(op.lease))) return refusal;
        if (auto refusal = refuse(rights_of_lease(op.lease))) return refusal;
      }
      if (HF_MUTANT(orelse_unchecked)) break;
    }
    return std::nullopt;
  }

  // A drain of "bill" would also affect "billing/". So only an administrator of the whole cell may
  // use a prefix that doesn't end in a slash.
  Refusal check_prefix(const std::string& prefix) const {
    return caller.refuse(Right::kAdmin, prefix.ends_with('/') ? prefix : "");
  }
  Refusal check(const SetPolicy& body) const {
    return check_prefix(body.key.kind == base::PolicyKind::kOwnerQuota ? "" : body.key.name);
  }
  Refusal check(const SetRule& body) const {
    return HF_MUTANT(anybody_sets_rules) ? std::nullopt : check_prefix(body.key.prefix);
  }
};

// Refuses a caller with an expired certificate that acts for another identity. A lease or client
// without an identity can be used by anybody who knows its id (A7).
Refusal refuse_expired_for(const base::Principal& caller, const base::Principal& owner) {
  if (!owner.is_named() || owner.name == caller.name) return std::nullopt;
  return HF_MUTANT(expired_acts_for_others) ? std::nullopt : refuse_expired(caller);
}

}  // namespace

Rights LockTable::State::rights_of(const base::Principal& who) const {
  return meta.rules_enabled ? Rights(rules, who) : Rights();
}

// A7: refuses a caller that doesn't own the client. Client ids can be guessed, and stored responses
// contain the secrets of leases.
Refusal LockTable::State::refuse_stranger(const Client& client, const base::Principal& by) const {
  const base::Principal& owner = client.row.proven;
  const bool is_expired_stranger = meta.has_level_5 && refuse_expired_for(by, owner);
  if (is_expired_stranger) return unknown_client(client.row.id);
  if (!meta.rules_enabled || HF_MUTANT(client_is_anybodys)) return std::nullopt;
  if (by.name == owner.name) {
    // A banned certificate may have been replaced by a new one with the same name. Its holder must
    // not be able to acknowledge the requests made with the new certificate.
    return by.certificate == owner.certificate ? std::nullopt : rights_of(by).refuse_banned();
  }
  // The caller may be the same program under a new identity, for example after switching from the
  // unix socket to TLS. This error makes it register again, and treat pending calls as unresolved.
  return unknown_client(client.row.id);
}

// The leader's version of the check. It runs outside the state machine, and can therefore reject an
// expired certificate even below feature level 5.
Refusal LockTable::refuse_stranger(base::ClientId id, const base::Principal& by) const {
  const bool may_refuse = state_->meta.rules_enabled || by.expired;
  const Client* client = may_refuse ? state_->clients.find(id) : nullptr;
  if (client == nullptr) return std::nullopt;
  if (refuse_expired_for(by, client->row.proven)) return unknown_client(id);
  return state_->refuse_stranger(*client, by);
}

Refusal LockTable::State::refuse_caller(const Command& command) const {
  const Traits& traits = traits_of(command.body);
  if (traits.effect != Effect::kGivesBack) {
    if (auto refusal = refuse_expired(command.by)) return refusal;
  }
  if (meta.has_level_5) {
    if (auto refusal = refuse_expired_stranger(command)) return refusal;
  }
  if (!meta.rules_enabled || traits.sender == Sender::kCell) return std::nullopt;
  const AccessCheck access{rights_of(command.by), rules, leases, claims};
  if (auto ban = access.caller.refuse_banned()) return ban;
  return std::visit(access, command.body);
}

// A11: refuses a caller with an expired certificate that uses another identity's lease, even if
// access control is disabled, and whatever permissions the caller has.
Refusal LockTable::State::refuse_expired_stranger(const Command& command) const {
  if (!command.by.expired) return std::nullopt;
  const auto lease_in = [](const auto& body) -> base::LeaseId {
    if constexpr (requires { body.lease; }) return body.lease;
    return {};
  };
  const Lease* lease = leases.find(std::visit(lease_in, command.body));
  if (lease == nullptr || lease->row.ended != 0) return std::nullopt;
  return refuse_expired_for(command.by, lease->row.owner->proven);
}

Refusal LockTable::refuse_expired_stranger(const Command& command) const {
  return state_->refuse_expired_stranger(command);
}

bool LockTable::would_close(const Command& command) const {
  const auto* close = std::get_if<CloseLease>(&command.body);
  return close != nullptr && state_->lease_for(command.op, close->lease) != nullptr &&
         !state_->refuse_caller(command);
}

// A8: a lease can't be renewed if its owner is banned, or has lost access to a hold or key.
Refusal LockTable::refuse_renewal(base::LeaseId id, const base::Principal& by) const {
  if (!state_->meta.rules_enabled && !by.expired) return std::nullopt;
  const Lease* lease = state_->leases.find_living(id);
  if (lease == nullptr) return std::nullopt;
  if (auto refusal = refuse_expired_for(by, lease->row.owner->proven)) return refusal;
  if (!state_->meta.rules_enabled) return std::nullopt;
  const Rights caller = state_->rights_of(by);
  if (auto refusal = first_of(caller.refuse_banned(), caller.refuse_lease(lease->row))) {
    return refusal;
  }
  // Refuse a banned owner's lease even if it holds nothing. The lease can never acquire a lock, and
  // its program would not open a new lease as long as renewals succeed.
  auto ban = state_->rights_of(lease->row.owner->proven).refuse_banned();
  if (ban && !HF_MUTANT(banned_lease_is_renewed)) return ban;
  return HF_MUTANT(forbidden_hold_is_renewed) ? std::nullopt : state_->refuse_more_time(*lease);
}

Refusal LockTable::State::refuse_more_time(const Lease& lease) const {
  if (lease.forbidden_count == 0) return std::nullopt;
  const Rights rights = rights_of(lease.row.owner->proven);
  for (const Claim* hold = lease.holds.front(); hold != nullptr; hold = ClaimsOfLease::next(hold)) {
    if (hold->forbidden) return rights.refuse(Right::kUse, hold->lock->first);
  }
  const Key* key = lease.keys.front();
  while (!key->forbidden) key = KeysOfLease::next(key);
  return rights.refuse(Right::kUse, *key->name);
}

// Adds the refusal to the history. A token bucket, kept as one timestamp, limits the rate so that a
// flood of refusals can't evict other events.
void LockTable::State::note_refusal(const base::Principal& who, const base::Error& refusal) {
  const uint64_t until_ms = std::max(meta.refusals_noted_until_ms, meta.cell_time_ms);
  constexpr uint64_t kBurstMs = base::kRefusalsNotedAtOnce * base::kRefusalNoteEveryMs;
  const bool is_full = until_ms + base::kRefusalNoteEveryMs > meta.cell_time_ms + kBurstMs;
  if (is_full && !HF_MUTANT(every_refusal_noted)) return;
  meta.refusals_noted_until_ms = until_ms + base::kRefusalNoteEveryMs;
  log_policy(who, refusal.detail.front().second, "refused", refusal.message);
}

}  // namespace holdfast::locks
