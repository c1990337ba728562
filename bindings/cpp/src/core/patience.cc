#include "bindings/cpp/src/core/patience.h"

#include <algorithm>

#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;
using base::kNever;

namespace {

// A slower response indicates a paused or overloaded node, not network distance.
constexpr Duration kMaxRoundTrip = Duration::from_ms(1500);
constexpr Duration kAssumedRoundTrip = Duration::from_ms(700);  // until one has been measured
constexpr Duration kRoundTripJitter = Duration::from_ms(100);
constexpr Duration kMaxSpare = Duration::from_ms(5000);
constexpr int kMaxDoublings = 5;
constexpr Duration kMaxLinkWait = Duration::from_ms(30'000);
static_assert(kMaxLinkWait < kForgetOverdue);

Duration limit_of(Silence::Of kind) {
  switch (kind) {
    case Silence::Of::kDial:
    case Silence::Of::kDialAfterSilence:
    case Silence::Of::kRelayedDial: return kConnectTimeout;
    case Silence::Of::kLeader: return kDeafToLeader;
    case Silence::Of::kLifeline: return kLifelineSilence;
    case Silence::Of::kOther: break;
  }
  return kDeadConnection;
}

}  // namespace

void Patience::on_dialled(Instant now) {
  if (is_accepted()) earlier_round_trip_ = round_trip();
  heard_at_ = now;
  connect_time_.reset();
  quickest_.reset();
}

void Patience::on_heard(Instant now) {
  if (!connect_time_) connect_time_ = now - heard_at_;
  heard_at_ = now;
}

void Patience::on_answer(Duration took, Instant now) {
  quickest_ = std::min(quickest_.value_or(took), took);
  heard_at_ = now;
}

void Patience::on_overdue(Instant now) {
  if (HF_MUTANT(hang_ups_stay_hasty)) return;
  doublings_ = std::min(doublings(now) + 1, kMaxDoublings);
  forget_at_ = now + kForgetOverdue;
}

// Prefers response time to connect time: a tunnel accepts at once, even if its far end is distant.
Duration Patience::round_trip() const {
  return std::min(quickest_.value_or(connect_time_.value_or(Duration{})), kMaxRoundTrip);
}

Duration Patience::time_to_accept() const {
  return earlier_round_trip_.value_or(kAssumedRoundTrip) + kRoundTripJitter;
}

Instant Patience::overdue_at(Silence silence) const {
  if (silence.since == kNever) return kNever;
  silence.since = std::max(silence.since, heard_at_);
  return silence.since + std::max(least_wait(silence), link_wait(silence));
}

Duration Patience::least_wait(const Silence& silence) const {
  Duration least = limit_of(silence.of) + round_trip();
  if (silence.is_in_queue && silence.leases_end != kNever) {
    least = std::max(least, std::min((silence.leases_end - silence.since) * 3 / 4, kMaxSpare));
  }
  if (silence.needed_by == kNever) return least;
  return std::max(least, std::min((silence.needed_by - silence.since) / 3, kMaxSpare));
}

Duration Patience::link_wait(const Silence& silence) const {
  // A saturated link drops packets, and TCP waits before it retransmits them.
  Duration wait = silence.is_mid_answer ? kDeadConnection : limit_of(silence.of);
  // Allow time for the upload: a node can't respond until the requests have arrived, and a tunnel
  // or proxy hides their progress.
  if (!HF_MUTANT(upload_gets_no_time)) {
    wait = wait + kThinLinkPerByte * static_cast<int64_t>(silence.upload_bytes) * 2;
  }
  // The timeout of an unrelayed dial doubles at most once: a dial moves little data, and a machine
  // that has recovered must be found quickly.
  int doubled = doublings(silence.since);
  if (silence.of == Silence::Of::kDial) doubled = 0;
  if (silence.of == Silence::Of::kDialAfterSilence) doubled = 1;
  wait = std::min(wait * (int64_t{1} << doubled), kMaxLinkWait) +
         std::max(silence.farthest, round_trip()) * 2;
  // The first response may be as slow as connecting was. Without this allowance, each slow relayed
  // connection would be closed just before it could be used.
  if (connect_time_ && !quickest_) wait = std::max(wait, *connect_time_ * 3 / 2);
  if (silence.leases_end == kNever) return wait;
  return std::min(wait, (silence.leases_end - silence.since) / 2);
}

}  // namespace holdfast::client
