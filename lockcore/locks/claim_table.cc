#include "lockcore/locks/claim_table.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/locks/dedup.h"
#include "lockcore/locks/policy_table.h"

namespace holdfast::locks {

template <class Key>
size_t ClaimTable::HashIdentity::operator()(const Key& key) const noexcept {
  const Identity id = identity_of(key);
  const uint64_t mixed = (reinterpret_cast<uintptr_t>(id.lock) >> 4) * 0x9E3779B97F4A7C15ULL ^
                         (reinterpret_cast<uintptr_t>(id.lease) >> 4) * 0xC2B2AE3D27D4EB4FULL ^
                         id.holder.value * 0x165667B19E3779F9ULL;
  return static_cast<size_t>(mixed ^ (mixed >> 29));
}

// -- finding claims -------------------------------------------------------------------------------

namespace {

// Few claims are looked through. A lock that ever had many is indexed until it has few again.
constexpr uint32_t kCrowd = 16;
constexpr uint32_t kFew = 8;

constexpr uint64_t kAgeStepMs = 100;

}  // namespace

template <class Visit>
void ClaimTable::visit_claims_of(const Lock& lock, Visit visit) {
  for (Claim* c = lock.holders.front(); c != nullptr; c = ClaimsOfLock::next(c)) {
    if (!visit(*c)) return;
  }
  if (lock.queue == nullptr || HF_MUTANT(holder_waits_twice)) return;
  for (Claim* c = lock.queue->waiters.front(); c != nullptr; c = ClaimsOfLock::next(c)) {
    if (!visit(*c)) return;
  }
}

Claim* ClaimTable::find(LockRef lock, const Lease* lease, base::HolderId holder) {
  const Identity identity{&lock->second, lease, holder};
  if (lock->second.crowded) {
    const auto found = by_identity_.find(identity);
    return found == by_identity_.end() ? nullptr : *found;
  }
  Claim* found = nullptr;
  visit_claims_of(lock->second, [&](Claim& claim) {
    if (identity_of(&claim) == identity) found = &claim;
    return found == nullptr;
  });
  return found;
}

Claim* ClaimTable::find_hold(std::string_view name, base::Token token) {
  const LockRef lock = find(name);
  return lock == end() ? nullptr : find_hold(lock, token);
}

const Claim* ClaimTable::find_hold(std::string_view name, base::Token token) const {
  return const_cast<ClaimTable*>(this)->find_hold(name, token);
}

Claim* ClaimTable::find_hold(LockRef lock, base::Token token) {
  if (lock->second.crowded) {
    const auto found = by_token_.find(token);
    const bool is_here = found != by_token_.end() && found->second->lock == lock;
    return is_here ? found->second : nullptr;
  }
  Claim* hold = lock->second.holders.front();
  while (hold != nullptr && hold->id != token) hold = ClaimsOfLock::next(hold);
  return hold;
}

// `claim` is new, and linked into its lock.
void ClaimTable::index(Claim& claim) {
  if (claim.converts) return;  // its hold is there already
  Lock& lock = claim.lock->second;
  if (lock.crowded) {
    const bool alone = by_identity_.insert(&claim).second;
    HF_ASSERT(alone);
  } else if (lock.claim_count() > kCrowd) {
    lock.crowded = true;
    visit_claims_of(lock, [&](Claim& each) {
      if (each.held) by_token_.emplace(each.id, &each);
      return by_identity_.insert(&each).second;
    });
  }
}

// `claim` is about to go, and not linked into its lock any more.
void ClaimTable::unindex(Claim& claim) {
  Lock& lock = claim.lock->second;
  if (claim.converts || !lock.crowded) return;
  by_identity_.erase(&claim);
  if (lock.claim_count() > kFew) return;
  visit_claims_of(lock, [&](Claim& each) {
    if (each.held) by_token_.erase(each.id);
    return by_identity_.erase(&each) != 0;
  });
  lock.crowded = false;
}

// -- claims ---------------------------------------------------------------------------------------

ClaimTable::~ClaimTable() {
  for (auto& [name, lock] : locks_) {
    for (const Claim* claim = first_claim(lock); claim != nullptr;) {
      delete std::exchange(claim, next_claim(*claim));
    }
  }
}

// An acquire asks for its lock several times, and a start adds the locks in the order of their
// names. Among a million locks, each search misses the processor's cache a dozen times.
LockRef ClaimTable::lower_bound(std::string_view name) {
  const auto order = last_ == end() ? std::strong_ordering::greater : last_->first <=> name;
  if (order == 0) return last_;
  const bool is_gap = order > 0 && (last_ == locks_.begin() || std::prev(last_)->first < name);
  if (!is_gap) last_ = locks_.lower_bound(name);
  return last_;
}

LockRef ClaimTable::find(std::string_view name) {
  const LockRef lock = lower_bound(name);
  return lock != end() && lock->first == name ? lock : end();
}

LockRef ClaimTable::find_or_add(std::string_view name) {
  const LockRef after = lower_bound(name);
  if (after != locks_.end() && after->first == name) return after;
  const LockRef lock = locks_.try_emplace(after, CompactName(name));
  lock->second.drained = policies_.drain_of(name) != nullptr;
  // New here, but perhaps still on the disk under this name: then a put replaces that row.
  if (!erased_locks_.empty()) {
    lock->second.mark.recorded = erased_locks_.erase(std::string(name)) != 0;
  }
  return lock;
}

Claim& ClaimTable::add(Claim claim, Claim* request) {
  Claim& added = *new Claim(std::move(claim));
  if (added.converts) {
    HF_ASSERT(added.partner->held && added.partner->partner == nullptr);
    added.partner->partner = &added;
  } else if (!added.held) {
    added.partner = request == nullptr ? &added : std::exchange(request->partner, &added);
  }
  link(added);
  index(added);
  return added;
}

void ClaimTable::leave_ring(Claim& waiter) {
  Claim* before = &waiter;
  while (before->partner != &waiter) before = before->partner;
  before->partner = waiter.partner;
  waiter.partner = nullptr;
}

void ClaimTable::grant(Claim& waiter, base::Token token, const base::MetaRow& now) {
  HF_ASSERT(!waiter.held && !waiter.converts);
  unlink(waiter);
  leave_ring(waiter);
  erase_row(waiter);
  waiter.id = token;
  waiter.held = true;
  waiter.number = waiter.op->key.number;
  waiter.since_wall_ms = now.wall_ms;
  waiter.since_cell_ms = now.cell_time_ms;
  link(waiter);
}

void ClaimTable::convert(Claim& hold, base::Mode mode, base::Token token) {
  HF_ASSERT(hold.held);
  if (token == hold.id) {
    hold.lock->second.set_mode(hold, mode);
    if (!HF_MUTANT(downgrade_unrecorded)) dirty_claims_.add(hold);
    return;
  }
  unlink(hold);
  erase_row(hold);
  hold.id = token;
  if (HF_MUTANT(upgrade_drops_value) && hold.words != nullptr) hold.words->value.clear();
  hold.mode = mode;
  link(hold);
}

void ClaimTable::set_holder(Claim& hold, base::HolderId holder, base::AgentId agent) {
  HF_ASSERT(hold.held && hold.partner == nullptr);
  const bool crowded = hold.lock->second.crowded;
  if (crowded) by_identity_.erase(&hold);
  hold.lease->orphan_count -= is_orphan(hold);
  hold.holder = holder;
  hold.agent = agent;
  hold.lease->note_agent(agent);
  hold.lease->orphan_count += is_orphan(hold);
  if (crowded) by_identity_.insert(&hold);
  dirty_claims_.add(hold);
}

void ClaimTable::set_value(Claim& hold, const std::string& value) {
  HF_ASSERT(hold.held);
  if (hold.words == nullptr) hold.words = std::make_unique<Words>();
  hold.words->value = value;
  dirty_claims_.add(hold);
}

void ClaimTable::set_max_hold(Claim& hold, uint64_t max_hold_ms) {
  if (hold.words == nullptr && max_hold_ms == 0) return;
  if (hold.words == nullptr) hold.words = std::make_unique<Words>();
  hold.words->max_hold_ms = max_hold_ms;
  dirty_claims_.add(hold);
}

void ClaimTable::set_forbidden(Claim& hold, bool forbidden) {
  hold.lease->forbidden_count -= hold.forbidden;
  hold.forbidden = forbidden;
  hold.lease->forbidden_count += hold.forbidden;
}

void ClaimTable::remove(Claim& claim) {
  HF_ASSERT(!claim.held || claim.partner == nullptr);
  unlink(claim);
  if (claim.converts) {
    claim.partner->partner = nullptr;
  } else if (!claim.held) {
    leave_ring(claim);
  }
  free_numbers(claim.lock->second, permit_numbers_of(claim));
  erase_row(claim);
  unindex(claim);
  delete &claim;
}

void ClaimTable::link(Claim& claim) {
  Lock& lock = claim.lock->second;
  claim.lease->note_agent(claim.agent);
  if (lock.kind != base::LockKind::kElection) {
    ++(claim.held ? holds_since_ : waits_since_)[claim.since_cell_ms / kAgeStepMs];
  }
  if (claim.held) {
    lock.add_holder(claim);
    claim.lease->holds.push_back(&claim);
    ++claim.lease->hold_count;
    claim.lease->orphan_count += is_orphan(claim);
    claim.lease->forbidden_count += claim.forbidden;
    ++hold_count_;
    if (lock.crowded) by_token_.emplace(claim.id, &claim);
  } else {
    if (lock.queue == nullptr) {
      lock.queue = std::make_unique<WaitQueue>();
      awaited_.emplace(claim.lock->first, &lock);
    }
    lock.queue->add(claim);
    claim.lease->waits.push_back(&claim);
    ++claim.lease->wait_count;
    ++waiter_count_;
  }
  dirty_claims_.add(claim);
  policies_.count(claim, 1);
}

void ClaimTable::unlink(Claim& claim) {
  if (claim.lock->second.kind != base::LockKind::kElection) {
    auto& began = claim.held ? holds_since_ : waits_since_;
    const auto since = began.find(claim.since_cell_ms / kAgeStepMs);
    if (since != began.end() && --since->second == 0) began.erase(since);
  }
  policies_.count(claim, -1);
  Lock& lock = claim.lock->second;
  if (claim.held) {
    lock.remove_holder(claim);
    claim.lease->holds.remove(&claim);
    --claim.lease->hold_count;
    claim.lease->orphan_count -= is_orphan(claim);
    claim.lease->forbidden_count -= claim.forbidden;
    --hold_count_;
    if (lock.crowded) by_token_.erase(claim.id);
  } else {
    lock.queue->remove(claim);
    if (lock.queue->empty()) {
      lock.queue = nullptr;
      awaited_.erase(claim.lock->first);
    }
    claim.lease->waits.remove(&claim);
    --claim.lease->wait_count;
    --waiter_count_;
  }
}

// The row under the claim's present id goes: with the claim, or for another id.
void ClaimTable::erase_row(Claim& claim) {
  dirty_claims_.forget(claim);
  if (claim.mark.recorded) (claim.held ? erased_holds_ : erased_waiters_).push_back(claim.id);
  claim.mark.recorded = false;
}

void ClaimTable::change(LockRef lock, base::Revision revision) {
  lock->second.revision = revision;
  dirty_locks_.add(*lock);
}

void ClaimTable::number_permits(Claim& hold) {
  const Lock& lock = hold.lock->second;
  if (!lock.counts_permits() || hold.permits > base::kMaxNumberedPermits) return;
  if (hold.words == nullptr) hold.words = std::make_unique<Words>();
  hold.words->permit_numbers = pools_[&lock].take_lowest(hold.permits);
  dirty_claims_.add(hold);
}

bool ClaimTable::restore_numbers(LockRef lock, const std::vector<uint32_t>& numbers) {
  return std::ranges::all_of(numbers,
                             [&](uint32_t number) { return pools_[&lock->second].take(number); });
}

void ClaimTable::free_numbers(const Lock& lock, const std::vector<uint32_t>& numbers) {
  if (numbers.empty()) return;
  PermitPool& pool = pools_.at(&lock);
  for (const uint32_t number : numbers) pool.give_back(number);
  if (pool.empty()) pools_.erase(&lock);
}

void ClaimTable::check_numbers() const {
  size_t pools = 0;
  for (const auto& [name, lock] : locks_) {
    PermitPool counted;
    const auto count = [&counted](const std::vector<uint32_t>& numbers) {
      for (const uint32_t number : numbers) {
        const bool was_free = counted.take(number);
        HF_ASSERT(was_free);
      }
    };
    if (const Delay* delay = lock.delay()) count(delay->permit_numbers);
    forced_.visit_of(name, [&](const base::ForcedHoldRow& row) { count(row.permit_numbers); });
    for (const Claim* hold = lock.holders.front(); hold != nullptr;
         hold = ClaimsOfLock::next(hold)) {
      count(permit_numbers_of(*hold));
    }
    if (counted.empty()) continue;
    HF_ASSERT(pools_.contains(&lock));
    HF_ASSERT(pools_.at(&lock) == counted);
    ++pools;
  }
  HF_ASSERT(pools == pools_.size());
}

namespace {

Lost& lost_of(Lock& lock) {
  if (lock.lost == nullptr) lock.lost = std::make_unique<Lost>();
  return *lock.lost;
}

void drop_lost_if_empty(Lock& lock) {
  if (!lock.lost->delay && lock.lost->forced.modes.total() == 0) lock.lost = nullptr;
}

// M4: a lost holder may still be using the things that its numbers stand for.
std::vector<uint32_t> take_numbers(Claim& lost) {
  if (lost.words == nullptr || HF_MUTANT(delay_frees_numbers)) return {};
  return std::exchange(lost.words->permit_numbers, {});
}

}  // namespace

void ClaimTable::delay(Claim& lost, uint64_t until_ms) {
  join_delay(lost.lock, {until_ms, conflicts_of(lost.mode), lost.permits, take_numbers(lost)});
}

void ClaimTable::join_delay(LockRef lock, const Delay& more) {
  std::optional<Delay>& present = lost_of(lock->second).delay;
  Delay delay = present ? std::move(*present) : Delay();
  delay.until_ms = std::max(delay.until_ms, more.until_ms);
  delay.blocks |= more.blocks;
  delay.permits += more.permits;
  delay.permit_numbers.insert(delay.permit_numbers.end(), more.permit_numbers.begin(),
                              more.permit_numbers.end());
  set_delay(lock, std::move(delay));
}

void ClaimTable::set_delay(LockRef lock, Delay delay) {
  if (const Delay* before = lock->second.delay()) delays_.erase({before->until_ms, lock->first});
  delays_.emplace(delay.until_ms, lock->first);
  lost_of(lock->second).delay = std::move(delay);
  dirty_locks_.add(*lock);
}

void ClaimTable::end_delay(LockRef lock) {
  const Delay& delay = *lock->second.delay();
  delays_.erase({delay.until_ms, lock->first});
  free_numbers(lock->second, delay.permit_numbers);
  lock->second.lost->delay.reset();
  drop_lost_if_empty(lock->second);
  dirty_locks_.add(*lock);
}

void ClaimTable::keep_as_forced(Claim& hold, uint64_t until_ms, uint64_t delay_until_ms) {
  add_forced(hold.lock, {hold.id, std::string(hold.lock->first), hold.lease->row.id, hold.mode,
                         hold.permits, until_ms, delay_until_ms, take_numbers(hold)});
}

void ClaimTable::add_forced(LockRef lock, base::ForcedHoldRow row) {
  Held& forced = lost_of(lock->second).forced;
  forced.modes.add(row.mode);
  forced.permits += row.permits;
  forced_.add(std::move(row));
}

void ClaimTable::remove_forced(LockRef lock, base::Token token, uint64_t now_ms) {
  base::ForcedHoldRow row = forced_.remove(token);
  Held& forced = lock->second.lost->forced;
  forced.modes.remove(row.mode);
  forced.permits -= row.permits;
  if (HF_MUTANT(forced_wait_ends_delay)) row.delay_until_ms = 0;
  if (row.delay_until_ms > now_ms) {
    return join_delay(lock, {row.delay_until_ms, conflicts_of(row.mode), row.permits,
                             std::move(row.permit_numbers)});
  }
  free_numbers(lock->second, row.permit_numbers);
  drop_lost_if_empty(lock->second);
}

uint64_t ClaimTable::closed_until(const LockMap::value_type& lock) const {
  if (lock.second.lost == nullptr) return 0;
  uint64_t until_ms = lock.second.lost->delay ? lock.second.lost->delay->until_ms : 0;
  forced_.visit_of(lock.first, [&until_ms](const base::ForcedHoldRow& row) {
    until_ms = std::max({until_ms, row.until_ms, row.delay_until_ms});
  });
  return until_ms;
}

LockRef ClaimTable::first_delayed() {
  return delays_.empty() ? locks_.end() : find(delays_.begin()->second);
}

std::optional<uint64_t> ClaimTable::next_delay_end() const {
  std::optional<uint64_t> end_ms;
  if (!delays_.empty()) end_ms = delays_.begin()->first;
  const base::ForcedHoldRow* forced = forced_.first_to_end();
  return forced == nullptr ? end_ms : std::min(forced->until_ms, end_ms.value_or(UINT64_MAX));
}

std::optional<uint64_t> ClaimTable::oldest_wait_since_ms() const {
  if (waits_since_.empty()) return std::nullopt;
  return waits_since_.begin()->first * kAgeStepMs;
}

std::optional<uint64_t> ClaimTable::oldest_hold_since_ms() const {
  if (holds_since_.empty()) return std::nullopt;
  return holds_since_.begin()->first * kAgeStepMs;
}

void ClaimTable::set_backlog(LockRef lock, bool backlog) {
  if (std::exchange(lock->second.backlog, backlog) == backlog) return;
  if (backlog) {
    backlogs_.insert(lock->first);
  } else {
    backlogs_.erase(lock->first);
  }
  dirty_locks_.add(*lock);
}

void ClaimTable::drop_if_unused(LockRef lock) {
  if (!lock->second.unused()) return;
  HF_ASSERT(!lock->second.backlog);
  dirty_locks_.forget(*lock);
  if (lock->second.mark.recorded) erased_locks_.emplace(lock->first);
  last_ = locks_.erase(lock);
}

void ClaimTable::take_changes(base::StateWrite& out) {
  out.locks.put.reserve(dirty_locks_.size());
  out.holds.put.reserve(dirty_claims_.size());
  dirty_locks_.take(
      [&](const LockMap::value_type& lock) { out.locks.put.push_back(lock_row(lock)); });
  dirty_claims_.take([&](const Claim& claim) {
    if (claim.held) {
      out.holds.put.push_back(hold_row(claim));
    } else {
      out.waiters.put.push_back(waiter_row(claim));
    }
  });
  out.locks.erase.assign(erased_locks_.begin(), erased_locks_.end());
  erased_locks_.clear();
  out.holds.erase.swap(erased_holds_);
  out.waiters.erase.swap(erased_waiters_);
  forced_.take_changes(out.forced_holds);
}

void ClaimTable::mark_recorded() {
  dirty_locks_.take([](const LockMap::value_type&) {});
  dirty_claims_.take([](const Claim&) {});
  forced_.mark_recorded();
}

base::HoldRow hold_row(const Claim& claim) {
  const Words words = claim.words == nullptr ? Words() : *claim.words;
  return {claim.id,
          std::string(claim.lock->first),
          claim.lease->row.id,
          claim.holder,
          claim.agent,
          claim.mode,
          claim.permits,
          claim.since_wall_ms,
          claim.since_cell_ms,
          claim.number,
          words.reason,
          words.value,
          words.max_hold_ms,
          words.permit_numbers};
}

base::WaiterRow waiter_row(const Claim& claim) {
  const Words words = claim.words == nullptr ? Words() : *claim.words;
  return {claim.id,
          std::string(claim.lock->first),
          claim.lease->row.id,
          claim.holder,
          claim.agent,
          claim.mode,
          claim.permits,
          claim.since_wall_ms,
          claim.since_cell_ms,
          claim.op->key.client,
          claim.op->key.number,
          words.reason,
          claim.converts ? claim.partner->id : base::Token(),
          words.value,
          words.max_hold_ms};
}

base::LockRow lock_row(const LockMap::value_type& lock) {
  Delay delay = lock.second.delay() == nullptr ? Delay() : *lock.second.delay();
  std::ranges::sort(delay.permit_numbers);
  return {std::string(lock.first),
          lock.second.revision,
          lock.second.capacity,
          lock.second.kind,
          delay.until_ms,
          delay.blocks,
          delay.permits,
          lock.second.backlog && !HF_MUTANT(backlog_unrecorded),
          lock.second.capacity_set,
          std::move(delay.permit_numbers)};
}

}  // namespace holdfast::locks
