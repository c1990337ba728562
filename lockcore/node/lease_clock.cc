#include "lockcore/node/lease_clock.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/lowered_limits.h"
#include "lockcore/base/mutant.h"

namespace holdfast::node {

using base::Duration;
using base::Instant;
using base::LeaseId;

static_assert(base::kMaxLeaseTtlMs <= UINT32_MAX);

void LeaseClock::file(LeaseId lease, Entry& entry) {
  // Rounded up: a bucket falls due when everything in it may be.
  entry.bucket = (entry.deadline.ns + kBucketNs - 1) / kBucketNs;
  buckets_[entry.bucket].push_back(lease);
  ++filed_;
}

void LeaseClock::add(LeaseId lease, Duration ttl, Duration left, Instant now) {
  Entry& entry = leases_.add(lease, {.is_lease = true});
  entry.ttl_ms = static_cast<uint32_t>(ttl.ms_ceil());
  entry.deadline = now + left * (HF_MUTANT(lease_ends_early) ? 9 : 10) / 10;
  entry.noted = now;
  file(lease, entry);
  file_unrenewed(lease, entry);
}

void LeaseClock::set_ttl(LeaseId lease, Duration ttl, Instant now) {
  HF_ASSERT(leases_.find(lease) != nullptr);
  Entry& entry = *leases_.find(lease);
  entry.ttl_ms = static_cast<uint32_t>(ttl.ms_ceil());
  shorten(lease, now + ttl);
  file_unrenewed(lease, entry);
  // Each change may leave an id behind in each kind of bucket.
  if (++filed_ > 2 * leases_.size() + base::limits.closed_in_clock) drop_ghosts();
}

Duration LeaseClock::step_of(const Entry& entry) const {
  return std::min(entry.ttl() / static_cast<int64_t>(base::kCheckpointStepsPerTtl),
                  checkpoints_.longest_step);
}

void LeaseClock::file_unrenewed(LeaseId lease, Entry& entry) {
  const Instant due = entry.noted + step_of(entry);
  const bool is_long = entry.ttl() >= checkpoints_.min_ttl;
  const int64_t bucket = is_long ? (due.ns + kBucketNs - 1) / kBucketNs : kNoBucket;
  if (std::exchange(entry.unrenewed_bucket, bucket) == bucket || !is_long) return;
  unrenewed_[bucket].push_back(lease);
}

void LeaseClock::take_unrenewed(Instant now, size_t limit, std::vector<Left>& due) {
  while (!unrenewed_.empty() && unrenewed_.begin()->first * kBucketNs <= now.ns) {
    auto& ids = unrenewed_.begin()->second;
    while (!ids.empty()) {
      if (due.size() >= limit) return;
      const LeaseId id = ids.back();
      ids.pop_back();
      Entry* const found = leases_.find(id);
      if (found == nullptr || found->unrenewed_bucket != unrenewed_.begin()->first) continue;
      Entry& entry = *found;
      // Else it was renewed since it was filed. Its bucket is a later one: this loop ends.
      if (entry.noted + step_of(entry) <= now) {
        entry.noted = now;
        if (entry.deadline > now) due.push_back({id, entry.deadline - now});
      }
      file_unrenewed(id, entry);
    }
    unrenewed_.erase(unrenewed_.begin());
  }
}

void LeaseClock::put_back_unrenewed(LeaseId lease, Instant now) {
  Entry* const entry = leases_.find(lease);
  if (entry == nullptr) return;
  entry->noted = now - step_of(*entry);
  file_unrenewed(lease, *entry);
}

Instant LeaseClock::next_unrenewed() const {
  return unrenewed_.empty() ? base::kNever : Instant{unrenewed_.begin()->first * kBucketNs};
}

void LeaseClock::remove(LeaseId lease) {
  leases_.erase(lease);
  // Ids of removed leases stay in their buckets until these fall due, up to a day from now. They
  // may not outnumber the living for that long.
  if (filed_ > 2 * leases_.size() + base::limits.closed_in_clock) drop_ghosts();
}

void LeaseClock::drop_ghosts() {
  filed_ = 0;
  for (auto it = buckets_.begin(); it != buckets_.end();) {
    auto& ids = it->second;
    std::erase_if(ids, [&](LeaseId id) {
      const Entry* const found = leases_.find(id);
      return found == nullptr || found->bucket != it->first;
    });
    filed_ += ids.size();
    it = ids.empty() ? buckets_.erase(it) : std::next(it);
  }
  for (auto it = unrenewed_.begin(); it != unrenewed_.end();) {
    std::erase_if(it->second, [&](LeaseId id) {
      const Entry* const found = leases_.find(id);
      return found == nullptr || found->unrenewed_bucket != it->first;
    });
    it = it->second.empty() ? unrenewed_.erase(it) : std::next(it);
  }
}

bool LeaseClock::renew(LeaseId lease, Instant arrival) {
  Entry* const entry = leases_.find(lease);
  if (entry == nullptr) return false;
  if (HF_MUTANT(lease_clock_runs_fast)) arrival = arrival - entry->ttl() / 10;
  entry->deadline = std::max(entry->deadline, arrival + entry->ttl());
  entry->noted = std::max(entry->noted, arrival);
  return true;
}

void LeaseClock::shorten(LeaseId lease, Instant end) {
  Entry* const entry = leases_.find(lease);
  if (entry == nullptr || entry->deadline <= end) return;
  entry->deadline = end;
  if (entry->bucket != kNoBucket) file(lease, *entry);
}

// Not a full TTL, as a new leader gives it: frequent pauses would keep dead leases for ever.
void LeaseClock::forgive(Duration pause, Instant now) {
  leases_.change_each([pause, now](Entry& entry) {
    entry.deadline = std::max(entry.deadline, std::min(entry.deadline + pause, now + entry.ttl()));
    entry.noted = std::min(entry.noted + pause, now);
  });
}

std::optional<Instant> LeaseClock::deadline(LeaseId lease) const {
  const Entry* const entry = leases_.find(lease);
  if (entry == nullptr) return std::nullopt;
  return entry->deadline;
}

void LeaseClock::take_due(Instant as_of, size_t limit, std::vector<LeaseId>& due) {
  while (!buckets_.empty() && buckets_.begin()->first * kBucketNs <= as_of.ns) {
    const int64_t bucket = buckets_.begin()->first;
    auto& ids = buckets_.begin()->second;
    while (!ids.empty()) {
      if (due.size() >= limit) return;
      const LeaseId id = ids.back();
      ids.pop_back();
      --filed_;
      Entry* const entry = leases_.find(id);
      if (entry == nullptr || entry->bucket != bucket) continue;
      if (entry->deadline > as_of) {
        // Renewed since it was filed. Its bucket is a later one: this loop ends.
        file(id, *entry);
      } else {
        entry->bucket = kNoBucket;
        due.push_back(id);
      }
    }
    buckets_.erase(buckets_.begin());
  }
}

bool LeaseClock::is_taken(LeaseId lease) const {
  const Entry* const entry = leases_.find(lease);
  return entry != nullptr && entry->bucket == kNoBucket;
}

Instant LeaseClock::next_due() const {
  return buckets_.empty() ? base::kNever : Instant{buckets_.begin()->first * kBucketNs};
}

}  // namespace holdfast::node
