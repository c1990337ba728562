// What can be asked of the state as of the last applied slot.
#include <algorithm>

#include "lockcore/base/mutant.h"
#include "lockcore/locks/lock_table.h"
#include "lockcore/locks/lock_table_state.h"

namespace holdfast::locks {

const base::MetaRow& LockTable::meta() const {
  return state_->meta;
}

OpState LockTable::op_state(base::ClientId client, uint64_t number) const {
  const Client* found = state_->clients.find(client);
  if (found == nullptr) return OpState::kUnknownClient;
  return state_->clients.state(*found, number);
}

std::optional<Answer> LockTable::recorded_answer(base::ClientId client, uint64_t number) const {
  const Client* found = state_->clients.find(client);
  if (found == nullptr) return std::nullopt;
  const Answer* answer = state_->clients.kept_answer(*found, number);
  if (answer == nullptr) return std::nullopt;
  return *answer;
}

const RuleTable& LockTable::rules() const {
  return state_->rules;
}

uint64_t LockTable::rules_version() const {
  return (state_->rules.checksum() >> 2) + (state_->meta.rules_enabled ? 2 : 1);
}

Rights LockTable::rights_of(const base::Principal& who) const {
  return state_->rights_of(who);
}

bool LockTable::may_renew(base::LeaseId id, base::ClientId client) const {
  if (state_->leases.bound() == 0 || HF_MUTANT(former_goes_on_renewing)) return true;
  const Lease* lease = state_->leases.find(id);
  return lease == nullptr || !is_bound(lease->row) || lease->row.client == client;
}

bool LockTable::drops_on_disconnect(base::LeaseId id) const {
  if (state_->leases.bound() == 0) return false;
  const Lease* lease = state_->leases.find(id);
  return lease != nullptr && lease->row.drop_on_disconnect;
}

uint32_t LockTable::holds_of(base::LeaseId id) const {
  const Lease* lease = state_->leases.find_living(id);
  return lease == nullptr ? 0 : lease->hold_count - lease->orphan_count;
}

const base::LeaseRow* LockTable::lease(base::LeaseId id) const {
  const Lease* lease = state_->leases.find_living(id);
  return lease == nullptr ? nullptr : &lease->row;
}

namespace {

// Less than it takes in an answer.
size_t least_bytes(const Claim& claim) {
  return 192 + permit_numbers_of(claim).size() * sizeof(uint32_t) +
         (claim.words == nullptr
              ? 0
              : claim.words->reason.size() + (claim.held ? claim.words->value.size() : 0));
}

}  // namespace

LockInfo LockTable::describe(std::string_view name, size_t max_bytes) const {
  LockInfo info;
  info.name = name;
  if (const base::PolicyRow* drain = state_->policies.drain_of(name)) info.drain = drain->reason;
  const LockRef found = state_->claims.find(name);
  if (found == state_->claims.end()) {
    info.capacity = state_->policies.capacity_of(info.name);
    if (info.capacity != 0) info.kind = base::LockKind::kSemaphore;
    return info;
  }
  const Lock& lock = found->second;
  info.kind = lock.kind;
  info.mode = lock.held().modes.strongest();
  info.capacity = lock.capacity;
  info.revision = lock.revision;
  info.delay_until_ms = state_->claims.closed_until(*found);
  info.holder_count = lock.held().modes.total();
  info.waiter_count = lock.waiter_count();
  size_t bytes = 0;
  for (const Claim* c = lock.holders.front(); c != nullptr && bytes < max_bytes;
       c = ClaimsOfLock::next(c)) {
    bytes += least_bytes(*c);
    base::HoldRow row = hold_row(*c);
    info.holders.push_back({row.lease, row.holder, row.mode, row.permits, row.token,
                            row.acquired_wall_ms, std::move(row.reason), std::move(row.value),
                            c->lease->row.owner, row.acquired_cell_ms, end_of_hold(*c),
                            std::move(row.permit_numbers), is_kept(*c)});
  }
  if (lock.queue == nullptr) return info;
  bytes = 0;
  for (const ClaimsOfLock* queue : {&lock.queue->conversions, &lock.queue->waiters}) {
    for (const Claim* c = queue->front(); c != nullptr && bytes < max_bytes;
         c = ClaimsOfLock::next(c)) {
      bytes += least_bytes(*c);
      base::WaiterRow row = waiter_row(*c);
      info.waiters.push_back({row.lease, row.holder, row.mode, row.permits, info.waiters.size() + 1,
                              row.since_wall_ms, std::move(row.reason), row.converts,
                              c->lease->row.owner, row.since_cell_ms});
    }
  }
  return info;
}

std::optional<LeaseInfo> LockTable::describe_lease(base::LeaseId id, size_t max_bytes) const {
  const Lease* lease = state_->leases.find_living(id);
  if (lease == nullptr) return std::nullopt;
  const base::LeaseRow& row = lease->row;
  LeaseInfo info{row.id,    row.ttl_ms, row.lock_delay_ms, row.opened_wall_ms,
                 row.owner, {},         lease->wait_count};
  info.hold_count = lease->hold_count;
  uint64_t since = lease->waits.empty() ? UINT64_MAX : lease->waits.front()->since_cell_ms;
  size_t bytes = 0;
  for (const Claim* c = lease->holds.front(); c != nullptr && bytes < max_bytes;
       c = ClaimsOfLease::next(c)) {
    bytes += 24 + std::string_view(c->lock->first).size();
    info.holds.emplace_back(c->lock->first, c->id);
    since = std::min(since, c->since_cell_ms);
  }
  if (since != UINT64_MAX) info.claims_since_cell_ms = since;
  return info;
}

bool LockTable::is_held(std::string_view name) const {
  const LockRef lock = state_->claims.find(name);
  return lock != state_->claims.end() && !lock->second.holders.empty();
}

bool LockTable::could_acquire(std::string_view name, base::Mode mode) const {
  const LockRef lock = state_->claims.find(name);
  if (lock == state_->claims.end()) return state_->policies.drain_of(name) == nullptr;
  return grantable(lock->second, mode, 1);
}

bool LockTable::is_current(std::string_view name, base::Token token) const {
  return state_->claims.find_hold(name, token) != nullptr;
}

std::optional<uint64_t> LockTable::next_delay_end() const {
  const std::optional<uint64_t> delay = state_->claims.next_delay_end();
  const auto& kept = state_->leases.kept();
  if (kept.empty()) return delay;
  return std::min(delay.value_or(UINT64_MAX), kept.begin()->first);
}

std::optional<uint64_t> LockTable::next_timed_end(uint64_t after_ms) const {
  const std::optional<uint64_t> of_living = state_->leases.next_min_hold_end(after_ms);
  const std::optional<uint64_t> other = next_delay_end();
  if (!other || *other <= after_ms) return of_living;
  return std::min(*other, of_living.value_or(UINT64_MAX));
}

const std::set<base::LeaseId>& LockTable::ended_leases() const {
  return state_->leases.ended();
}

bool LockTable::needs_slices() const {
  return !state_->leases.ended().empty() || !state_->claims.backlogs().empty();
}

std::optional<uint64_t> LockTable::oldest_wait_since_ms() const {
  return state_->claims.oldest_wait_since_ms();
}

std::optional<uint64_t> LockTable::oldest_hold_since_ms() const {
  return state_->claims.oldest_hold_since_ms();
}

std::vector<std::string> LockTable::lock_names(std::string_view prefix, std::string_view after,
                                               size_t limit, const Rights& reader) const {
  const LockMap& locks = state_->claims.locks();
  auto lock = after < prefix ? locks.lower_bound(prefix) : locks.upper_bound(after);
  std::vector<std::string> names;
  for (; names.size() < limit; ++lock) {
    lock = reader.first_readable(locks, lock);
    if (lock == locks.end() || !lock->first.starts_with(prefix)) break;
    names.emplace_back(lock->first);
  }
  return names;
}

std::vector<std::string> LockTable::waited_lock_names(std::string_view prefix,
                                                      std::string_view after, size_t limit,
                                                      const Rights& reader) const {
  using Place = std::pair<uint64_t, std::string_view>;
  const auto place_of = [](const auto& entry) {
    Place place{UINT64_MAX, entry.first};
    const WaitQueue& queue = *entry.second->queue;
    for (const Claim* oldest : {queue.conversions.front(), queue.waiters.front()}) {
      if (oldest != nullptr) place.first = std::min(place.first, oldest->since_cell_ms);
    }
    return place;
  };
  const auto& awaited = state_->claims.awaited();
  // A9: the place of a hidden lock would show that somebody waits for it.
  const auto last = reader.may_read(after) ? awaited.find(after) : awaited.end();
  const Place passed = last == awaited.end() ? Place() : place_of(*last);
  std::vector<Place> places;
  for (auto entry = awaited.lower_bound(prefix);; ++entry) {
    entry = reader.first_readable(awaited, entry);
    if (entry == awaited.end() || !entry->first.starts_with(prefix)) break;
    if (const Place place = place_of(*entry); place > passed) places.push_back(place);
  }
  const auto end = places.begin() + static_cast<ptrdiff_t>(std::min(limit, places.size()));
  std::partial_sort(places.begin(), end, places.end());
  std::vector<std::string> names;
  for (auto place = places.begin(); place != end; ++place) names.emplace_back(place->second);
  return names;
}

std::vector<base::LeaseId> LockTable::lease_ids(base::LeaseId after, size_t limit,
                                                const Rights& reader) const {
  const bool sees_all = reader.is_admin();
  std::vector<base::LeaseId> ids;
  state_->leases.visit_above(after, [&](const Lease& lease) {
    if (ids.size() >= limit) return false;
    if (lease.row.ended != 0) return true;
    if (sees_all || reader.has_name_of(*lease.row.owner)) ids.push_back(lease.row.id);
    return true;
  });
  return ids;
}

void LockTable::for_each_lease(void (*visit)(void* context, const base::LeaseRow&),
                               void* context) const {
  state_->leases.visit_above({}, [&](const Lease& lease) {
    if (lease.row.ended == 0) visit(context, lease.row);
    return true;
  });
}

std::optional<base::KeyRow> LockTable::key(std::string_view name) const {
  const Key* key = state_->keys.find(name);
  if (key == nullptr) return std::nullopt;
  return key_row(*key);
}

void LockTable::for_each_key(std::string_view prefix, std::string_view after,
                             const std::function<bool(const base::KeyRow&)>& take,
                             const Rights& reader) const {
  const KeyMap& keys = state_->keys.keys();
  auto key = after < prefix ? keys.lower_bound(prefix) : keys.upper_bound(after);
  for (;; ++key) {
    key = reader.first_readable(keys, key);
    if (key == keys.end() || !key->first.starts_with(prefix) || !take(key_row(key->second))) return;
  }
}

void LockTable::for_each_key_of(base::LeaseId id,
                                const std::function<void(const std::string&)>& take) const {
  const Lease& lease = *state_->leases.find_living(id);
  for (const Key* key = lease.keys.front(); key != nullptr; key = KeysOfLease::next(key)) {
    take(*key->name);
  }
}

std::vector<PolicyInfo> LockTable::policies() const {
  std::vector<PolicyInfo> infos;
  for (const auto& [key, policy] : state_->policies.policies()) {
    infos.push_back({policy.row, policy.used});
  }
  return infos;
}

const base::PolicyRow* LockTable::policy(const base::PolicyKey& key) const {
  const Policy* found = state_->policies.find(key);
  return found != nullptr ? &found->row : nullptr;
}

LockTable::Counts LockTable::counts() const {
  const State& state = *state_;
  return {state.leases.size() - state.leases.ended().size() - state.leases.kept().size(),
          state.claims.locks().size(),
          state.claims.hold_count(),
          state.claims.waiter_count(),
          state.clients.size(),
          state.keys.keys().size(),
          state.keys.bytes(),
          state.policies.policies().size(),
          state.claims.forced().size()};
}

}  // namespace holdfast::locks
