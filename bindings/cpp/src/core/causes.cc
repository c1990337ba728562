#include "bindings/cpp/src/core/causes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace holdfast::client {

using base::Duration;
using base::Instant;

namespace {

// Pauses are reported if they total at least the TTL divided by this. Shorter ones cost no lease.
constexpr int64_t kReportedPauseParts = 4;

}  // namespace

std::string seconds_text(Duration duration) {
  const int64_t tenths = duration.ns / 100'000'000;
  return fmt::format("{}.{} s", tenths / 10, tenths % 10);
}

void Causes::on_pause(Instant from, Instant until) {
  if (pauses_.size() == kMaxPauses) pauses_.pop_front();
  pauses_.push_back({from, until});
}

void Causes::on_error(std::string address, std::string text, Instant now) {
  last_error_address_ = std::move(address);
  last_error_ = std::move(text);
  last_error_at_ = now;
}

void Causes::on_lost(SessionId session, std::string why) {
  if (loss_order_.size() == kMaxLosses) {
    losses_.erase(loss_order_.front());
    loss_order_.pop_front();
  }
  losses_[session] = std::move(why);
  loss_order_.push_back(session);
}

Duration Causes::paused_since(Instant since) const {
  Duration total;
  for (const Pause& pause : pauses_) {
    if (pause.until > since) total = total + (pause.until - std::max(pause.from, since));
  }
  return total;
}

std::string Causes::of_outage(Instant since, Instant now) const {
  std::string endpoints = router_.complaint(now);
  if (last_error_.empty() || last_error_at_ < since) return endpoints;
  // If the error also closed its connection, `endpoints` already contains it.
  if (endpoints.find(last_error_) != std::string::npos) return endpoints;
  return fmt::format("{}; last error response from {}", endpoints,
                     with_address(last_error_address_, last_error_));
}

std::string Causes::of_late_renewal(const Session& session, Instant now) const {
  std::string text = "no renewal succeeded for " + seconds_text(now - session.good_sent);
  const Duration paused = paused_since(session.good_sent);
  const bool was_paused = paused >= session.ttl / kReportedPauseParts;
  if (was_paused) {
    const bool was_in_callback =
        slow_callback_.until - std::max(slow_callback_.from, session.good_sent) >= paused / 2;
    text += fmt::format(", and this process was paused{} for at least {}",
                        was_in_callback ? ", or a callback blocked the cell's thread," : "",
                        seconds_text(paused));
  }
  if (session.by_hand) text += ", and the session is renewed only when the program calls renew()";
  // A paused or manually renewing client may not have sent a renewal, so don't blame the leader.
  const bool is_own_fault = (was_paused || session.by_hand) && router_.leader() != 0;
  return is_own_fault ? text : fmt::format("{} ({})", text, of_outage(session.good_sent, now));
}

std::string Causes::of_loss(SessionId session) const {
  const auto found = losses_.find(session);
  return found != losses_.end() ? found->second : "";
}

}  // namespace holdfast::client
