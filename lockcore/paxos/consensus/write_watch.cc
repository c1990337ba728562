#include "lockcore/paxos/consensus/write_watch.h"

#include <algorithm>

#include "lockcore/paxos/log/write_gate.h"

namespace holdfast::paxos {

namespace {

// A member is stalled after this many times its usual write time without progress. A learner shows
// progress only by recording a slot, which takes two sequential writes (log.db, then state.db), and
// each may have to wait for an earlier write.
constexpr int64_t kWritesUntilStalled = 4;
// The minimum stall includes the second for which a learner may wait before it records a slot.
constexpr auto kLeastStall = kLongestHiccup + base::Duration::from_ms(1'000);

}  // namespace

void WriteWatch::Progress::advance(Sample sample, base::Instant now) {
  if (sample.stored > stored) {
    took = now - std::min(owes_since, now);
    stored = sample.stored;
    owes_since = base::kNever;
  }
  reported = sample.last_write;
  owes_since = sample.owes ? std::min(owes_since, now) : base::kNever;
}

void WriteWatch::note(base::NodeId member, Sample sample, base::Instant now) {
  progress_.try_emplace(member, Progress{sample.stored}).first->second.advance(sample, now);
}

bool WriteWatch::is_stalled(base::NodeId member, Sample sample, base::Instant now) const {
  const auto noted = progress_.find(member);
  if (!sample.owes || noted == progress_.end()) return false;
  Progress progress = noted->second;
  progress.advance(sample, now);

  // An older build doesn't report its write time, so allow for a disk as slow as the leader's.
  const auto own = progress_.find(self_);
  base::Duration usual = std::max(progress.took, progress.reported);
  if (own != progress_.end()) usual = std::max(usual, own->second.took);
  const base::Duration limit = std::clamp(usual * kWritesUntilStalled, kLeastStall, kLongestWrite);
  return now - progress.owes_since > limit;
}

}  // namespace holdfast::paxos
