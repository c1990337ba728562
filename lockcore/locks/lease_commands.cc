// What commands do to leases: open, adopt, change, and end them.
#include <algorithm>

#include "lockcore/base/lease_text.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/locks/lock_table_state.h"
#include "lockcore/locks/refusal.h"

namespace holdfast::locks {

using base::EventType;

namespace {

base::Error wrong_secret(base::LeaseId lease) {
  return {base::ErrorCode::kPermissionDenied,
          "this is not the secret of lease " + base::lease_text(lease),
          {{"lease", base::lease_text(lease)}}};
}

}  // namespace

std::optional<Answer> LockTable::State::execute(const OpId& op, const OpenLease& body,
                                                Applied& out) {
  if (leases.size() >= limits.leases) {
    return exhausted("leases", limits.leases, "the cell has no room for more leases");
  }
  base::Owner owner = body.owner;
  owner.proven = principal_of(op);
  if (auto error = policies.refuse_lease(owner)) return std::move(*error);
  // Another name's lease as the caller would let this one cause deadlocks for that name.
  const Lease* caller = leases.find_living(body.caller);
  const bool is_foreign = caller != nullptr && rights_of(owner.proven).refuse_lease(caller->row);
  const base::Revision revision = advance();
  const base::LeaseId id{revision.value};
  const uint64_t ttl_ms = body.ttl_ms == 0 ? base::kDefaultLeaseTtlMs : body.ttl_ms;
  const Lease& lease =
      leases.add({.id = id,
                  .client = op.client,
                  .ttl_ms = ttl_ms,
                  .lock_delay_ms = body.lock_delay_ms,
                  .secret = base::Secret(body.secret),
                  .opened_wall_ms = meta.wall_ms,
                  .drop_on_disconnect = body.drop_on_disconnect,
                  .caller = body.caller < id && !is_foreign ? body.caller : base::LeaseId{},
                  .min_hold_ms = body.min_hold_ms},
                 owner);
  clients.lease_opened(op.client);
  log_event(EventType::kLeaseOpen, revision, lease, "opened");
  out.opened.push_back(id);
  return LeaseOpened{id, ttl_ms, body.secret, body.drop_on_disconnect};
}

// Whoever knows its id may act under a lease, as scripts do, until it is adopted. Then its client
// alone may: the others may have had it. What that client asked for before it adopted it, under a
// session of before perhaps, and that only comes now, is too late as well.
Lease* LockTable::State::lease_for(const OpId& op, base::LeaseId id) {
  Lease* lease = leases.find_living(id);
  if (lease == nullptr || lease->row.adopted == 0) return lease;
  const bool is_its_own = lease->row.client == op.client && op.number >= lease->row.adopted;
  return is_its_own ? lease : nullptr;
}

std::optional<Answer> LockTable::State::execute(const OpId& op, const AdoptLease& body,
                                                Applied& out) {
  Lease* lease = leases.find_living(body.lease);
  // One that its client gave up before the last one comes too late.
  const bool is_late =
      lease != nullptr && lease->row.client == op.client && op.number < lease->row.adopted;
  if (lease == nullptr || is_late) return lease_not_found(body.lease);
  base::LeaseRow& row = lease->row;
  if (std::string_view(row.secret) != body.secret && !HF_MUTANT(adopted_without_secret)) {
    return wrong_secret(row.id);
  }
  // Whoever waited for these answers is taken to be gone.
  const Answer gone = lease_not_found(row.id);
  while (!lease->waits.empty()) {
    end_wait(*lease->waits.front(), "adopted", &gone, out);
  }
  for (Claim* hold = lease->holds.front(); hold != nullptr; hold = ClaimsOfLease::next(hold)) {
    claims.set_holder(*hold, hold->holder, base::kNoAgent);
  }
  if (row.client != op.client) {
    clients.lease_ended(row.client, meta.cell_time_ms);
    clients.lease_opened(op.client);
  }
  set_owner(*lease, body.owner, principal_of(op), out);
  leases.adopt(*lease, op.client, op.number);
  log_event(EventType::kLeaseOpen, advance(), *lease, "adopted");
  return LeaseOpened{row.id, row.ttl_ms, std::string(row.secret), row.drop_on_disconnect};
}

std::optional<Answer> LockTable::State::execute(const OpId& op, const ClaimLease& body,
                                                Applied& out) {
  Lease* lease = lease_for(op, body.lease);
  if (lease == nullptr) return lease_not_found(body.lease);
  if (std::string_view(lease->row.secret) != body.secret && !HF_MUTANT(claimed_without_secret)) {
    return wrong_secret(body.lease);
  }
  if (lease->row.owner->proven.is_named() || !principal_of(op).is_named()) {
    return Done{meta.revision};
  }
  set_owner(*lease, *lease->row.owner, principal_of(op), out);
  log_event(EventType::kLeaseOpen, advance(), *lease, "named");
  return Done{meta.revision};
}

std::optional<Answer> LockTable::State::execute(const OpId& op, const SetLeaseTtl& body,
                                                Applied& out) {
  Lease* lease = lease_for(op, body.lease);
  if (lease == nullptr) return lease_not_found(body.lease);
  // Only its own client knows to count on less from now on.
  if (lease->row.client != op.client) {
    return invalid("only the session that opened or adopted a lease may change its TTL");
  }
  // Counter-example: a call for 1 s times out, the next one sets 60 s, and the client counts on
  // that. Then a late copy of the first one arrives.
  if (op.number < lease->row.ttl_number && !HF_MUTANT(older_ttl_wins)) {
    return base::Error{base::ErrorCode::kConflict, "a later call has changed the TTL already", {}};
  }
  if (auto refusal = refuse_more_time(*lease)) return std::move(*refusal);  // A8
  leases.set_ttl(*lease, body.ttl_ms, op.number);
  out.retimed.push_back(body.lease);
  return Done{meta.revision};
}

// Quotas count by owners, and the rules go by their names.
void LockTable::State::set_owner(Lease& lease, base::Owner owner, const base::Principal& proven,
                                 Applied& out) {
  owner.proven = proven;
  const auto count = [&](int change) {
    if (policies.policies().empty()) return;
    policies.count(lease, change);
    for (Claim* hold = lease.holds.front(); hold != nullptr; hold = ClaimsOfLease::next(hold)) {
      policies.count(*hold, change);
    }
    for (Key* key = lease.keys.front(); key != nullptr; key = KeysOfLease::next(key)) {
      policies.count(*key, change);
    }
  };
  count(-1);
  leases.set_owner(lease, owner);
  count(1);
  enforce_rules(lease, out);
}

void LockTable::State::note_grant(Lease& lease) {
  if (lease.row.min_hold_ms == 0) return;
  const uint64_t share = HF_MUTANT(min_hold_ends_early) ? 2 : 1;
  leases.set_kept_until(lease, meta.cell_time_ms + lease.row.min_hold_ms / share);
}

std::optional<Answer> LockTable::State::execute(const OpId& op, const CloseLease& body,
                                                Applied& out) {
  Lease* lease = lease_for(op, body.lease);
  if (lease == nullptr) return lease_not_found(body.lease);
  const base::Revision revision = meta.revision.next();  // of the lease-close event
  const bool is_by_other = op.client != lease->row.client;
  const std::string note = is_by_other || !body.note.empty() ? with_proven_name(body.note) : "";
  end_leases({lease}, EventType::kLeaseClose, note, out, is_by_other);
  return Done{revision};
}

std::optional<Answer> LockTable::State::execute(const OpId&, const ExpireLeases& body,
                                                Applied& out) {
  // P13. A leader decides to expire leases by what it knows of their renewals. If this comes to be
  // applied under a later leader, that one may have renewed them meanwhile: then it must do
  // nothing.
  if (body.decided != meta.leader && !HF_MUTANT(late_decision_counts)) return std::nullopt;
  std::vector<Lease*> ending;
  std::set<base::LeaseId> named;  // a lease that is named twice ends once
  for (base::LeaseId id : body.leases) {
    Lease* lease = leases.find_living(id);
    if (lease == nullptr) continue;
    named.insert(named.end(), id);
    if (named.size() > ending.size()) ending.push_back(lease);
  }
  end_leases(ending, EventType::kLeaseExpire, {}, out);
  serve_touched(out);
  return std::nullopt;
}

std::optional<Answer> LockTable::State::execute(const OpId&, const CheckpointLeases& body,
                                                Applied&) {
  // P13, as above: what a later leader gave the lease must not be taken from it.
  if (body.decided != meta.leader) return std::nullopt;
  for (const CheckpointLeases::Remainder& remainder : body.leases) {
    Lease* lease = leases.find_living(remainder.lease);
    if (lease != nullptr) leases.set_left(*lease, std::min(remainder.left_ms, lease->row.ttl_ms));
  }
  return std::nullopt;
}

void LockTable::State::end_leases(const std::vector<Lease*>& ending, EventType type,
                                  const std::string& note, Applied& out, bool is_by_other) {
  const bool expired = type == EventType::kLeaseExpire;
  const char* cause = expired ? "expired" : "closed";
  // All waits end before the first hold does. Else a hold of one of these leases could pass to
  // another that ends in the same command: a grant to the dead.
  for (Lease* lease : ending) {
    base::EventRow& event = log_event(type, advance(), *lease, cause);
    event.note = note;
    event.is_by_other = is_by_other;
    const Answer gone = lease_not_found(lease->row.id);
    while (!lease->waits.empty()) end_wait(*lease->waits.front(), cause, &gone, out);
    if (HF_MUTANT(grant_to_the_dead)) {
      while (!lease->holds.empty()) end_hold(*lease->holds.front(), EventType::kExpire, cause);
      serve_touched(out);
    }
  }
  for (Lease* lease : ending) {
    out.ended.push_back(lease->row.id);
    end_forced_waits_of(*lease);
    ends_left = std::max(ends_left, limits.ends_per_batch / base::kEndsShareOfLease);
    if (lease->holds.empty() || lease->row.kept_until_ms <= meta.cell_time_ms ||
        has_lost_min_hold(*lease)) {
      leases.set_kept_until(*lease, 0);
      if (clear_lease(*lease, expired, note)) continue;
    }
    leases.mark_ended(*lease, expired ? base::LeaseRow::kExpired : base::LeaseRow::kClosed,
                      level >= base::kEndNotesLevel ? std::string_view(note) : "");
  }
}

bool LockTable::State::clear_lease(Lease& lease, bool expired, const std::string& note) {
  const char* cause = expired ? "expired" : "closed";
  for (; ends_left > 0 && !lease.holds.empty(); --ends_left) {
    end_hold(*lease.holds.front(), expired ? EventType::kExpire : EventType::kRelease, cause, note);
  }
  for (; ends_left > 0 && !lease.keys.empty(); --ends_left) {
    const Key& key = *lease.keys.front();
    if (HF_MUTANT(keys_outlive_their_lease)) {
      keys.put(*key.name, key.value, nullptr, advance());
    } else {
      delete_key(key, cause);
    }
  }
  if (!lease.holds.empty() || !lease.keys.empty()) return false;
  clients.lease_ended(lease.row.client, meta.cell_time_ms);
  leases.remove(lease);
  return true;
}

// No ballot is asked for (P13): these leases have ended under every leader.
void LockTable::State::clear_ended_leases(Applied& out) {
  while (!leases.ended().empty()) {
    Lease& lease = *leases.find(*leases.ended().begin());
    const std::string note(lease.row.end_note);
    if (!clear_lease(lease, lease.row.ended == base::LeaseRow::kExpired, note)) break;
  }
  serve_touched(out);
}

}  // namespace holdfast::locks
