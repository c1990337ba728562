// Commands that change the access rules, and their effect on forbidden waits, holds and keys (A8).
#include <fmt/format.h>

#include <vector>

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/locks/lock_table_state.h"
#include "lockcore/locks/refusal.h"

namespace holdfast::locks {

using base::Right;

std::optional<Answer> LockTable::State::execute(const OpId& op, const SetRule& body, Applied& out) {
  const base::RuleRow* before = rules.find(body.key);
  if (body.remove && before == nullptr) {
    return base::Error{
        base::ErrorCode::kNotHeld,
        fmt::format("there is no rule for {} at \"{}\"", body.key.who, body.key.prefix),
        {}};
  }
  if (before == nullptr && rules.size() >= base::kMaxRules) {
    return exhausted("rules", base::kMaxRules, "the cell has too many rules; use groups");
  }
  const base::Principal& by = principal_of(op);
  const base::RuleRow rule{body.key, body.remove ? before->right : body.right, by.name,
                           meta.wall_ms};
  log_policy(by, body.key.prefix, body.remove ? "rule-end" : "rule", rule_text(rule));
  const Done done{meta.revision};
  if (body.remove) {
    rules.remove(body.key);
  } else {
    rules.set(rule);
  }
  if (meta.rules_enabled) enforce_rules(body.key.prefix, out);
  return done;
}

std::optional<Answer> LockTable::State::execute(const OpId& op, const EnableRules& body,
                                                Applied& out) {
  if (body.enable == meta.rules_enabled) return Done{meta.revision};
  const base::Principal& by = principal_of(op);
  // A5: the caller must remain an administrator, so that it can disable the rules again.
  if (body.enable && !Rights(rules, by).is_admin()) {
    return base::Error{base::ErrorCode::kConflict,
                       fmt::format("{0} would not be an administrator any more; first run: lockctl "
                                   "acl set '{0}' '' admin",
                                   by.name),
                       {}};
  }
  log_policy(by, "", body.enable ? "rules-on" : "rules-off", "");
  const Done done{meta.revision};
  meta.rules_enabled = body.enable;
  policies.count_by_proven_names(body.enable);
  count_owner_quotas();
  enforce_rules("", out);
  return done;
}

void LockTable::State::enforce_rules(const std::string& prefix, Applied& out) {
  keys.visit_leased(prefix, [this](Key& key) { mark_forbidden(key); });
  // Cancelling a wait doesn't invalidate `lock`: serve_touched() removes unused locks later.
  for (LockRef lock = claims.lower_bound(prefix);
       lock != claims.end() && lock->first.starts_with(prefix); ++lock) {
    for (Claim* hold = lock->second.holders.front(); hold != nullptr;
         hold = ClaimsOfLock::next(hold)) {
      mark_forbidden(*hold);
    }
    if (lock->second.queue == nullptr || HF_MUTANT(forbidden_wait_goes_on)) continue;
    std::vector<Claim*> waits;
    for (const ClaimsOfLock* queue :
         {&lock->second.queue->conversions, &lock->second.queue->waiters}) {
      for (Claim* wait = queue->front(); wait != nullptr; wait = ClaimsOfLock::next(wait)) {
        waits.push_back(wait);
      }
    }
    // A request has one claim per lock, so cancelling it doesn't invalidate the rest of `waits`.
    for (Claim* wait : waits) end_if_forbidden(*wait, out);
  }
  end_forbidden_min_holds();
}

// A8: a lease loses its minimum hold time once it has a forbidden hold or key. Otherwise a client
// that has lost access could keep a lock for up to a week.
bool LockTable::State::has_lost_min_hold(const Lease& lease) const {
  return meta.has_level_5 && lease.forbidden_count != 0 && !HF_MUTANT(forbidden_hold_is_kept);
}

// Cancels the minimum hold time of the leases that have lost access. The next slice of deferred
// work releases their holds, just as if that time had expired.
void LockTable::State::end_forbidden_min_holds() {
  std::vector<Lease*> forbidden;
  for (const auto& [until_ms, id] : leases.kept()) {
    if (Lease* lease = leases.find(id); has_lost_min_hold(*lease)) forbidden.push_back(lease);
  }
  for (Lease* lease : forbidden) leases.stop_keeping(*lease);
}

bool LockTable::State::end_if_forbidden(Claim& wait, Applied& out) {
  const auto refuse = [&](const base::Principal& who) {
    return rights_of(who).refuse(Right::kUse, wait.lock->first);
  };
  Refusal refusal = first_of(refuse(clients.find(wait.op->key.client)->row.proven),
                             refuse(wait.lease->row.owner->proven));
  if (!refusal) return false;
  const Answer answer = std::move(*refusal);
  end_wait(wait, "forbidden", &answer, out);
  return true;
}

// Re-evaluates a lease's holds, keys and waits after its owner's identity has changed.
void LockTable::State::enforce_rules(Lease& lease, Applied& out) {
  if (!meta.rules_enabled) return;
  for (Claim* hold = lease.holds.front(); hold != nullptr; hold = ClaimsOfLease::next(hold)) {
    mark_forbidden(*hold);
  }
  for (Key* key = lease.keys.front(); key != nullptr; key = KeysOfLease::next(key)) {
    mark_forbidden(*key);
  }
  // The claims of one request are adjacent in this list, and are removed together.
  Claim* before_request = nullptr;
  for (Claim* wait = lease.waits.front(); wait != nullptr;) {
    Claim* const next = ClaimsOfLease::next(wait);
    const bool ends_request = next == nullptr || next->op != wait->op;
    if (end_if_forbidden(*wait, out)) {
      wait = before_request == nullptr ? lease.waits.front() : ClaimsOfLease::next(before_request);
      continue;
    }
    if (ends_request) before_request = wait;
    wait = next;
  }
}

void LockTable::State::mark_forbidden(Claim& hold) {
  const Rights rights = rights_of(hold.lease->row.owner->proven);
  ClaimTable::set_forbidden(hold, !rights.may(Right::kUse, hold.lock->first));
}

void LockTable::State::mark_forbidden(Key& key) {
  const Rights rights = rights_of(key.lease->row.owner->proven);
  KeyTable::set_forbidden(key, !rights.may(Right::kUse, *key.name));
}

}  // namespace holdfast::locks
