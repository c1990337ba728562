#include "bindings/cpp/src/core/leader_monitor.h"

#include <utility>

#include "lockcore/base/mutant.h"

namespace holdfast::client {

void LeaderMonitor::start(base::Instant now) {
  stop();
  on_heard(now);
}

// Any data counts as the response to a ping, which may be queued far behind it.
void LeaderMonitor::on_heard(base::Instant now) {
  sent_since_heard_ = false;
  heard_at_ = now;
  if (std::exchange(ping_until_, base::kNever) != base::kNever) check_at_ = now + patience_;
}

void LeaderMonitor::on_status(const Load& load, base::Instant now) {
  ping_until_ = base::kNever;
  patience_ = kPatience;
  sent_since_status_ = false;
  check_at_ = now + (load.ordinary ? kPatience * 2 : kQueuedPatience);
}

void LeaderMonitor::on_sent(base::Duration patience, bool has_leader, base::Instant now) {
  patience_ = std::min(patience_, patience);
  if (!has_leader) return;
  check_at_ = std::min(check_at_, now + patience);
  sent_since_status_ = sent_since_heard_ = true;
}

// A call that timed out still leads to a ping. Otherwise a client whose timeouts are shorter than
// its patience would stay with a paused leader forever.
void LeaderMonitor::on_idle() {
  if (sent_since_heard_) return;
  check_at_ = base::kNever;
  patience_ = kPatience;
}

bool LeaderMonitor::on_timer(const Load& load, base::Duration round_trip, base::Instant now) {
  if (now < check_at_) return false;
  check_at_ = base::kNever;
  if (!load.ordinary && load.queued && HF_MUTANT(silence_of_queue_unnoticed)) return false;
  const base::Duration patience = load.ordinary || sent_since_status_ ? patience_ : kQueuedPatience;
  if (!load.ordinary && !load.queued && !sent_since_heard_) {
    on_idle();
  } else if (now < heard_at_ + patience) {
    check_at_ = heard_at_ + patience;
  } else {
    ping_until_ = now + std::clamp(patience / 2, kMinPingWait, kPingWait) + round_trip;
    return true;
  }
  return false;
}

}  // namespace holdfast::client
