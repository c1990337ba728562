#include "lockcore/locks/forced_holds.h"

#include "lockcore/base/assert.h"

namespace holdfast::locks {

const ForcedHolds::Row* ForcedHolds::find(std::string_view lock, base::Token token) const {
  const auto found = entries_.find(token);
  return found != entries_.end() && found->second.row.lock == lock ? &found->second.row : nullptr;
}

const ForcedHolds::Row* ForcedHolds::first_to_end() const {
  return by_end_.empty() ? nullptr : &entries_.at(by_end_.begin()->second).row;
}

const ForcedHolds::Row* ForcedHolds::first_of(base::LeaseId lease) const {
  const auto first = by_lease_.lower_bound({lease, {}});
  const bool has_one = first != by_lease_.end() && first->first == lease;
  return has_one ? &entries_.at(first->second).row : nullptr;
}

void ForcedHolds::add(Row row) {
  const base::Token token = row.token;
  const auto [place, is_new] = entries_.try_emplace(token, Entry{std::move(row), {}});
  HF_ASSERT(is_new);
  Entry& entry = place->second;
  by_lock_.emplace(entry.row.lock, token);
  by_lease_.emplace(entry.row.lease, token);
  by_end_.emplace(entry.row.until_ms, token);
  dirty_.add(entry);
}

ForcedHolds::Row ForcedHolds::remove(base::Token token) {
  Entry& entry = entries_.at(token);
  by_lock_.erase({entry.row.lock, token});
  by_lease_.erase({entry.row.lease, token});
  by_end_.erase({entry.row.until_ms, token});
  dirty_.forget(entry);
  if (entry.mark.recorded) erased_.push_back(token);
  return std::move(entries_.extract(token).mapped().row);
}

void ForcedHolds::take_changes(base::Changes<Row, base::Token>& out) {
  dirty_.take([&out](const Entry& entry) { out.put.push_back(entry.row); });
  out.erase.swap(erased_);
}

void ForcedHolds::mark_recorded() {
  dirty_.take([](const Entry&) {});
}

}  // namespace holdfast::locks
