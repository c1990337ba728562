#include "lockcore/locks/lease_table.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/mutant.h"
#include "lockcore/locks/policy_table.h"

namespace holdfast::locks {

OwnerPool::Entry* OwnerPool::find(const base::Owner& owner) {
  if (last_ != nullptr && (last_->owner.get() == &owner || *last_->owner == owner)) return last_;
  const auto found = entries_.find(&owner);
  last_ = found == entries_.end() ? nullptr : &found->second;
  return last_;
}

std::shared_ptr<const base::Owner> OwnerPool::share(const base::Owner& owner) {
  Entry* entry = find(owner);
  if (entry == nullptr) {
    auto shared = std::make_shared<const base::Owner>(owner);
    entry = &entries_.emplace(shared.get(), Entry{shared, 0}).first->second;
  }
  ++entry->leases;
  return entry->owner;
}

void OwnerPool::drop(const base::Owner& owner) {
  Entry* const entry = find(owner);
  HF_ASSERT(entry != nullptr);
  if (--entry->leases != 0) return;
  last_ = nullptr;
  entries_.erase(&owner);
}

Lease* LeaseTable::find(base::LeaseId id) {
  const std::unique_ptr<Lease>* const found = leases_.find(id);
  return found == nullptr ? nullptr : found->get();
}

const Lease* LeaseTable::find(base::LeaseId id) const {
  return const_cast<LeaseTable*>(this)->find(id);
}

Lease* LeaseTable::find_living(base::LeaseId id) {
  Lease* lease = find(id);
  return lease != nullptr && lease->row.ended == 0 ? lease : nullptr;
}

void LeaseTable::mark_ended(Lease& lease, uint8_t how, std::string_view note) {
  to_keep_.erase({lease.row.kept_until_ms, lease.row.id});
  lease.row.ended = how;
  lease.row.end_note = base::RareText(note);
  file_ended(lease.row);
  unlink_calls(lease);
  if (!HF_MUTANT(end_of_lease_unrecorded)) dirty_.add(lease);
}

void LeaseTable::file_ended(const base::LeaseRow& row) {
  if (row.kept_until_ms == 0) {
    ended_.insert(row.id);
  } else {
    kept_.emplace(row.kept_until_ms, row.id);
  }
}

void LeaseTable::set_kept_until(Lease& lease, uint64_t cell_time_ms) {
  if (lease.row.kept_until_ms == cell_time_ms) return;
  to_keep_.erase({lease.row.kept_until_ms, lease.row.id});
  lease.row.kept_until_ms = cell_time_ms;
  if (cell_time_ms != 0) to_keep_.emplace(cell_time_ms, lease.row.id);
  dirty_.add(lease);
}

void LeaseTable::stop_keeping(uint64_t cell_time_ms) {
  while (!kept_.empty() && kept_.begin()->first <= cell_time_ms) {
    stop_keeping(*find(kept_.begin()->second));
  }
}

void LeaseTable::stop_keeping(Lease& lease) {
  kept_.erase({lease.row.kept_until_ms, lease.row.id});
  set_kept_until(lease, 0);
  ended_.insert(lease.row.id);
}

std::optional<uint64_t> LeaseTable::next_min_hold_end(uint64_t after_ms) const {
  const auto next = to_keep_.lower_bound({after_ms + 1, {}});
  return next == to_keep_.end() ? std::nullopt : std::optional(next->first);
}

void LeaseTable::set_ttl(Lease& lease, uint64_t ttl_ms, uint64_t number) {
  lease.row.ttl_ms = ttl_ms;
  bound_ += !is_bound(lease.row);
  lease.row.ttl_number = number;
  lease.row.left_ms = std::min(lease.row.left_ms, ttl_ms);
  dirty_.add(lease);
}

Lease& LeaseTable::add(base::LeaseRow row, const base::Owner& owner) {
  Lease& lease = *leases_.add(row.id, std::make_unique<Lease>());
  lease.row = std::move(row);
  lease.row.owner = owners_.share(owner);
  if (lease.row.ended != 0) {
    file_ended(lease.row);
  } else if (lease.row.kept_until_ms != 0) {
    to_keep_.emplace(lease.row.kept_until_ms, lease.row.id);
  }
  link_to_caller(lease);
  bound_ += is_bound(lease.row);
  dirty_.add(lease);
  policies_.count(lease, 1);
  return lease;
}

void LeaseTable::remove(Lease& lease) {
  HF_ASSERT(lease.holds.empty() && lease.waits.empty() && lease.keys.empty());
  bound_ -= is_bound(lease.row);
  ended_.erase(lease.row.id);
  unlink_calls(lease);
  policies_.count(lease, -1);
  dirty_.forget(lease);
  if (lease.mark.recorded) erased_.push_back(lease.row.id);
  owners_.drop(*lease.row.owner);
  leases_.erase(lease.row.id);
}

void LeaseTable::link_to_caller(Lease& lease) {
  if (!lease.row.caller || lease.row.caller >= lease.row.id || lease.row.ended != 0) return;
  Lease* const caller = find_living(lease.row.caller);
  if (caller == nullptr || HF_MUTANT(caller_waits_for_nobody)) return;
  lease.calls = std::make_unique<Calls>(Calls{caller, {}});
  if (caller->calls == nullptr) caller->calls = std::make_unique<Calls>();
  caller->calls->called.emplace(lease.row.id, &lease);
}

void LeaseTable::unlink_calls(Lease& lease) {
  const std::unique_ptr<Calls> calls = std::move(lease.calls);
  if (calls == nullptr) return;
  if (calls->caller != nullptr) calls->caller->calls->called.erase(lease.row.id);
  for (const auto& [id, called] : calls->called) called->calls->caller = nullptr;
}

void LeaseTable::count_loss(Lease& lease) {
  if (HF_MUTANT(loss_uncounted)) return;
  ++lease.row.losses;
  dirty_.add(lease);
}

void LeaseTable::adopt(Lease& lease, base::ClientId by, uint64_t number) {
  bound_ -= is_bound(lease.row);
  lease.row.client = by;
  lease.row.adopted = number;
  lease.row.ttl_number = 0;
  bound_ += is_bound(lease.row);
  lease.row.left_ms = 0;
  dirty_.add(lease);
}

void LeaseTable::set_owner(Lease& lease, const base::Owner& owner) {
  const std::shared_ptr<const base::Owner> before = lease.row.owner;
  lease.row.owner = owners_.share(owner);
  owners_.drop(*before);
  dirty_.add(lease);
}

void LeaseTable::set_left(Lease& lease, uint64_t left_ms) {
  if (lease.row.left_ms == left_ms) return;
  lease.row.left_ms = left_ms;
  dirty_.add(lease);
}

void LeaseTable::take_changes(base::Changes<base::LeaseRow, base::LeaseId>& out) {
  out.put.reserve(dirty_.size());
  dirty_.take([&](const Lease& lease) { out.put.push_back(lease.row); });
  out.erase.swap(erased_);
}

void LeaseTable::mark_recorded() {
  dirty_.take([](const Lease&) {});
}

}  // namespace holdfast::locks
