#include "bindings/cpp/src/core/probe_schedule.h"

#include <algorithm>

#include "lockcore/base/mutant.h"

namespace holdfast::client {

base::Instant ProbeSchedule::next(base::Instant leases_end, base::Instant calls_end) const {
  if (since_ == base::kNever) return base::kNever;
  base::Duration delay = kFirstProbeDelay * (int64_t{1} << std::min(count_, kMaxProbeDoublings));
  delay = delay + delay * jitter_percent_ / 100;
  const auto fit_before = [&](base::Instant deadline) {
    // A suspended session is past its deadline, and may stay so for hours.
    if (deadline == base::kNever || deadline <= since_) return;
    delay = std::min(delay, std::max((deadline - since_) / 3, kMinProbeDelay));
  };
  if (HF_MUTANT(probes_ignore_deadlines)) return since_ + delay;
  fit_before(leases_end);
  if (count_ < kProbesForCalls) fit_before(calls_end);
  return since_ + delay;
}

void ProbeSchedule::postpone(base::Instant now) {
  if (since_ != base::kNever) since_ = now;
}

void ProbeSchedule::on_leader_found() {
  since_ = base::kNever;
  count_ = 0;
}

void ProbeSchedule::on_ended(base::Instant now) {
  since_ = now;
  ++count_;
  draw_jitter();
}

// All clients notice the death of a leader at the same moment.
void ProbeSchedule::draw_jitter() {
  jitter_percent_ = static_cast<int64_t>(random_.below(50));
}

}  // namespace holdfast::client
