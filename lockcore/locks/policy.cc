// What a policy that is set or ended changes: which locks may be granted, and what is counted.
#include <fmt/format.h>

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/locks/lock_table_state.h"
#include "lockcore/locks/refusal.h"

namespace holdfast::locks {

using base::PolicyKind;

namespace {

const char* cause_of(const SetPolicy& body) {
  if (body.key.kind == PolicyKind::kDrain) return body.end ? "drain-end" : "drain";
  return body.end ? "quota-end" : "quota";
}

std::string reason_and_author(const std::string& reason, const std::string& by) {
  return by.empty() ? reason : reason + " (" + by + ")";
}

}  // namespace

Refusal LockTable::State::refuse_policy(const base::PolicyKey& key, bool end) const {
  const bool exists = policies.find(key) != nullptr;
  if (end && !exists) {
    return base::Error{
        base::ErrorCode::kNotHeld,
        fmt::format("there is no {} \"{}\" to be ended", base::policy_name(key.kind), key.name),
        {}};
  }
  if (end || exists || policies.policies().size() < base::kMaxPolicies) return std::nullopt;
  return exhausted("policies", base::kMaxPolicies, "the cell has too many drains and quotas");
}

std::optional<Answer> LockTable::State::execute(const OpId& op, const SetPolicy& body, Applied&) {
  if (auto error = refuse_policy(body.key, body.end)) return std::move(*error);
  log_policy(principal_of(op), body.key.name, cause_of(body),
             reason_and_author(body.reason, body.by));
  if (body.end) {
    policies.end(body.key);
  } else {
    Policy& policy = policies.set({body.key, body.limits, body.reason, body.by, meta.wall_ms});
    if (body.key.kind != PolicyKind::kDrain) policy.used = use_of(policy.row);
  }
  if (body.key.kind == PolicyKind::kDrain) mark_drained(body.key.name);
  return Done{meta.revision};
}

std::optional<Answer> LockTable::State::execute(const OpId& op, const SetCapacity& body,
                                                Applied& out) {
  const base::PolicyKey key{PolicyKind::kCapacity, body.lock};
  const bool ends = body.capacity == 0;
  if (auto error = refuse_policy(key, ends)) return std::move(*error);
  const LockRef lock = claims.find(body.lock);
  if (!ends && lock != claims.end() && !lock->second.counts_permits()) {
    return invalid(fmt::format("\"{}\" is in use, and not as a semaphore", body.lock));
  }
  const std::string why = reason_and_author(body.reason, body.by);
  log_policy(principal_of(op), body.lock, ends ? "capacity-end" : "capacity",
             ends ? why : fmt::format("{}: {}", body.capacity, why));
  const Done done{meta.revision};
  if (ends) {
    policies.end(key);  // a living semaphore keeps its number until nobody uses it
    return done;
  }
  policies.set({key, {.locks = body.capacity}, body.reason, body.by, meta.wall_ms});
  if (lock != claims.end()) resize(lock, body.capacity, out);
  return done;
}

void LockTable::State::resize(LockRef lock, uint32_t capacity, Applied& out) {
  lock->second.capacity = capacity;
  lock->second.capacity_set = true;
  claims.change(lock, meta.revision);
  if (!HF_MUTANT(raised_capacity_wakes_nobody)) touch(lock, meta.revision);
  if (lock->second.queue == nullptr || HF_MUTANT(too_large_wait_stays)) return;
  // A request that can never fit would keep all behind it waiting for ever.
  for (Claim* wait = lock->second.queue->waiters.front(); wait != nullptr;) {
    Claim& each = *std::exchange(wait, ClaimsOfLock::next(wait));
    if (each.permits <= capacity) continue;
    const Answer too_many = too_many_permits(lock->first, each.permits, capacity);
    end_wait(each, "capacity", &too_many, out);
  }
}

void LockTable::State::count_owner_quotas() {
  std::vector<base::PolicyRow> quotas;
  for (const auto& [key, policy] : policies.policies()) {
    if (key.kind == PolicyKind::kOwnerQuota) quotas.push_back(policy.row);
  }
  for (const base::PolicyRow& quota : quotas) policies.set(quota).used = use_of(quota);
}

// The locks under `prefix` as the drains say by now. Those that may be granted again are served.
void LockTable::State::mark_drained(const std::string& prefix) {
  for (LockRef lock = claims.lower_bound(prefix);
       lock != claims.end() && lock->first.starts_with(prefix); ++lock) {
    const bool drained = policies.drain_of(lock->first) != nullptr;
    if (lock->second.drained == drained) {
      if (HF_MUTANT(drain_stops_at_first)) break;
      continue;
    }
    lock->second.drained = drained;
    if (!drained && !HF_MUTANT(drain_end_wakes_nobody)) touch(lock, lock->second.revision);
  }
}

// From all that there is: an admin's act, and as long as a listing of it.
base::QuotaLimits LockTable::State::use_of(const base::PolicyRow& quota) const {
  PolicyTable alone;
  alone.count_by_proven_names(meta.rules_enabled);
  const Policy& counted = alone.set(quota);
  leases.visit_above({}, [&](const Lease& lease) {
    alone.count(lease, 1);
    return true;
  });
  claims.visit_claims([&](const Claim& claim) { alone.count(claim, 1); });
  for (const auto& [name, key] : keys.keys()) alone.count(key, 1);
  return counted.used;
}

}  // namespace holdfast::locks
