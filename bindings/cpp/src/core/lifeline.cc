#include "bindings/cpp/src/core/lifeline.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;
using base::kNever;

bool Lifeline::is_late(Duration patience, Instant now) const {
  return is_ready_ && owes_since_ <= now - patience - patience_.round_trip();
}

void Lifeline::on_heard(ConnectionId connection, Instant now, Effects& fx) {
  if (connection != kept_) return;
  hang_up(now, fx);
  connection_ = std::exchange(kept_, 0);
  is_up_ = is_ready_ = true;
  backoff_ = {};
}

void Lifeline::close_kept(ConnectionId connection, Effects& fx) {
  if (kept_ != 0 && connection == kept_) fx.closes.push_back(std::exchange(kept_, 0));
}

void Lifeline::on_renewal_sent(ConnectionId connection, Duration patience, Instant now) {
  if (is(connection)) owes_since_ = std::min(owes_since_, now);
  const Connection* leader = router_.presumed_connection();
  if (leader == nullptr) return;
  overdue_at_ = std::min(overdue_at_, now + patience * 3 / 2 + leader->seen.patience.round_trip());
}

void Lifeline::on_connected(Instant now) {
  is_up_ = true;
  patience_.on_heard(now);
}

void Lifeline::on_answer(Duration took, Instant now) {
  patience_.on_answer(took, now);
  owes_since_ = kNever;
}

void Lifeline::on_status(const StatusResponse& status, Instant now, Effects& fx) {
  is_ready_ = status.cell == cell_ && status.node.id == node_;
  if (is_ready_) {
    backoff_ = {};
    return close_kept(kept_, fx);
  }
  is_balanced_ = true;
  hang_up(now, fx);
}

void Lifeline::on_disconnected(Instant now) {
  connection_ = 0;
  is_up_ = is_ready_ = false;
  owes_since_ = kNever;
  backoff_ = std::clamp(backoff_ * 2, kMinBackoff, kMaxLifelineBackoff);
  retry_at_ = now + backoff_;
}

void Lifeline::close(Instant now, Effects& fx) {
  close_kept(kept_, fx);
  hang_up(now, fx);
}

void Lifeline::hang_up(Instant now, Effects& fx) {
  if (connection_ == 0) return;
  fx.closes.push_back(connection_);
  on_disconnected(now);
}

Instant Lifeline::redial_at() const {
  const Silence::Of kind = is_up_ ? Silence::Of::kLifeline : Silence::Of::kDial;
  return patience_.overdue_at(router_.silence(kind, owes_since_));
}

bool Lifeline::close_if_useless(bool is_renewing, Instant now, Effects& fx) {
  if (connection_ == 0 && kept_ == 0) return false;
  // Keep the lifeline open while a renewal's response may still arrive on it.
  if (is_renewing && wanted_until_ <= now) wanted_until_ = now + kLifelineSilence;
  const Connection* leader = router_.presumed_connection();
  if (leader != nullptr && (leader->seen.node_id != node_ || leader->seen.cell.id != cell_)) {
    backoff_ = {};
    is_balanced_ = false;
    close(now, fx);
  } else if (wanted_until_ <= now) {
    close(now, fx);
  } else if (redial_at() <= now) {
    if (is_up_) patience_.on_overdue(now);
    if (is_ready_ && !HF_MUTANT(late_lifeline_thrown_away)) {
      kept_ = connection_;
      on_disconnected(now);
      return true;
    }
    hang_up(now, fx);
  }
  return false;
}

void Lifeline::open_if_needed(bool has_leases, bool has_reads, Instant now, Effects& fx) {
  if (overdue_at_ <= now) {
    overdue_at_ = kNever;
    // The renewal is overdue, so doubt the leader even if a large transfer is still arriving from
    // it: the kernel of a paused or killed leader keeps sending buffered data.
    if (now < wanted_until_ && !HF_MUTANT(last_bytes_hide_failover)) router_.doubt_leader();
    // Open a lifeline if reads may be delaying the renewal. They can do so unnoticed: many small
    // responses add up, and a relay forwards a large one only when it is complete.
    if (has_reads) on_bulk(now);
  }
  wants_retry_ = false;
  if (connection_ != 0 || !has_leases || wanted_until_ <= now) return;
  const Connection* leader = router_.presumed_connection();
  if (leader == nullptr || HF_MUTANT(renewals_behind_bulk)) return;
  wants_retry_ = now < retry_at_;
  if (wants_retry_) return;
  connection_ = router_.new_connection();
  cell_ = leader->seen.cell.id;
  node_ = leader->seen.node_id;
  owes_since_ = now;
  patience_.on_dialled(now);
  fx.connects.push_back({connection_, router_.presumed_address(),
                         leader->seen.is_detour || is_balanced_, leader->id});
}

Instant Lifeline::next_timer() const {
  if (connection_ != 0) return std::min({overdue_at_, wanted_until_, redial_at()});
  return std::min(overdue_at_, wants_retry_ ? retry_at_ : kNever);
}

}  // namespace holdfast::client
