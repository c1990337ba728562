// Patience: how far away a node is, when it last showed a sign of life, and how often the client
// has hung up on it. Router::deadline() makes of these how long a connection may be silent (G11).
#pragma once

#include <algorithm>
#include <optional>

#include "lockcore/base/time.h"

namespace holdfast::client {

// An answer that takes longer tells of a stopped or crowded node, not of its distance.
constexpr base::Duration kMaxRoundTrip = base::Duration::from_ms(1500);
// Each hang-up doubles the patience, so many times at most.
constexpr int kMaxDoublings = 5;
constexpr base::Duration kMaxGrownPatience = base::Duration::from_ms(30'000);
// Only time resets it. An answer doesn't: each new connection answers its first, small question.
constexpr base::Duration kForgetHangUps = base::Duration::from_ms(60'000);
static_assert(kMaxGrownPatience < kForgetHangUps);

class Patience {
 public:
  void on_dialled(base::Instant now) {
    heard_at_ = now;
    connect_time_.reset();
    quickest_.reset();
  }
  // The connection was accepted, or bytes have arrived.
  void on_heard(base::Instant now) {
    if (!connect_time_) connect_time_ = now - heard_at_;
    heard_at_ = now;
  }
  void on_answer(base::Duration took, base::Instant now) {
    quickest_ = std::min(quickest_.value_or(took), took);
    heard_at_ = now;
  }
  void on_hang_up(base::Instant now) {
    doublings_ = std::min(doublings(now) + 1, kMaxDoublings);
    forget_at_ = now + kForgetHangUps;
  }

  bool is_accepted() const { return connect_time_.has_value(); }
  base::Instant heard_at() const { return heard_at_; }  // or dialled
  // A tunnel accepts at once, however far its other end is. So an answer counts before that.
  base::Duration round_trip() const {
    return std::min(quickest_.value_or(connect_time_.value_or(base::Duration{})), kMaxRoundTrip);
  }
  base::Duration grown(base::Duration limit, base::Instant at) const {
    return std::min(limit * (int64_t{1} << doublings(at)), kMaxGrownPatience);
  }

 private:
  int doublings(base::Instant at) const { return at < forget_at_ ? doublings_ : 0; }

  base::Instant heard_at_;
  std::optional<base::Duration> connect_time_;
  std::optional<base::Duration> quickest_;  // answer on this connection
  int doublings_ = 0;
  base::Instant forget_at_;
};

}  // namespace holdfast::client
