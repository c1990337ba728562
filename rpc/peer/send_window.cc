#include "rpc/peer/send_window.h"

#include <algorithm>

namespace holdfast::rpc {
namespace {

constexpr auto kMarkEvery = base::Duration::from_ms(200);
constexpr auto kBusyPeerDelay = base::Duration::from_ms(25);
constexpr auto kLongestRoundTrip = base::Duration::from_ms(1'500);
constexpr auto kSilentAfter = base::Duration::from_ms(500);
constexpr int64_t kLateRoundTrips = 4;
// The largest window per millisecond of round trip. It bounds the backlog if a fast link slows.
constexpr size_t kWindowBytesPerMs = 256 * 1024;
constexpr size_t kStepsPerWindow = 16;
constexpr size_t kMinStepBytes = kMinPeerWindowBytes / 4;

}  // namespace

void SendWindow::advance(base::Instant now) {
  while (!recent_.empty() && now - recent_.front().at > round_trip_ + kBusyPeerDelay) {
    recent_bytes_ -= recent_.front().bytes;
    recent_.pop_front();
  }
}

size_t SendWindow::size() const {
  if (measures_anew_) return kMinPeerWindowBytes;
  const size_t most = kWindowBytesPerMs * static_cast<size_t>(round_trip_.ms_floor() + 1);
  return std::clamp(std::min(2 * recent_bytes_, most), kMinPeerWindowBytes, kMaxPeerWindowBytes);
}

size_t SendWindow::room() const {
  return size() - std::min<uint64_t>(size(), sent_ - arrived_);
}

size_t SendWindow::step() const {
  return std::max(size() / kStepsPerWindow, kMinStepBytes);
}

bool SendWindow::wants_mark(base::Instant now) const {
  return sent_ - marked_ >= step() || (sent_ != marked_ && now >= next_mark_at_);
}

uint64_t SendWindow::mark(base::Instant now) {
  constexpr size_t kLittle = kMinPeerWindowBytes + kMinStepBytes;
  marks_.push_back({sent_, now, sent_ - arrived_ <= kLittle});
  next_mark_at_ = now + kMarkEvery;
  return marked_ = sent_;
}

void SendWindow::on_receipt(uint64_t mark, base::Instant now) {
  const auto found = std::ranges::find(marks_, mark, &Mark::sent);
  if (found == marks_.end()) return;
  // If much data was in flight ahead of the mark, its delay includes queueing. Such a sample may
  // only lower the round trip estimate, or the window would grow without bound. If the receipt is
  // very late, the link has become slower, so shrink the window and measure the round trip again.
  const base::Duration took = now - found->at;
  round_trip_ = std::min(took, found->is_unhindered ? kLongestRoundTrip : round_trip_);
  const bool is_late = took > (round_trip_ + kBusyPeerDelay) * kLateRoundTrips;
  measures_anew_ = !found->is_unhindered && (measures_anew_ || is_late);
  marks_.erase(marks_.begin(), found + 1);
  recent_.push_back({static_cast<size_t>(mark - arrived_), now});
  recent_bytes_ += recent_.back().bytes;
  arrived_ = mark;
  last_receipt_at_ = now;
}

bool SendWindow::is_silent(base::Instant now) const {
  if (marks_.empty()) return false;
  const base::Instant since = std::max(marks_.front().at, last_receipt_at_);
  return now - since > kSilentAfter + round_trip_ * kLateRoundTrips;
}

}  // namespace holdfast::rpc
