#include "bindings/cpp/src/core/lifeline.h"

#include <algorithm>

#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;
using base::kNever;

bool Lifeline::is_late(Duration patience, Instant now) const {
  return is_ready_ && owes_since_ <= now - patience - patience_.round_trip();
}

void Lifeline::on_renewal_sent(ConnectionId connection, Duration patience, Instant now) {
  if (is(connection)) owes_since_ = std::min(owes_since_, now);
  const KnownNode* leader = router_.presumed_node();
  if (leader == nullptr) return;
  overdue_at_ = std::min(overdue_at_, now + patience * 3 / 2 + leader->patience.round_trip());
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
    return;
  }
  is_balanced_ = true;
  close(now, fx);
}

void Lifeline::on_disconnected(Instant now) {
  connection_ = 0;
  is_up_ = is_ready_ = false;
  owes_since_ = kNever;
  backoff_ = std::clamp(backoff_ * 2, kMinBackoff, kMaxLifelineBackoff);
  retry_at_ = now + backoff_;
}

void Lifeline::close(Instant now, Effects& fx) {
  if (connection_ == 0) return;
  fx.closes.push_back(connection_);
  on_disconnected(now);
}

Instant Lifeline::give_up_at() const {
  return router_.deadline(patience_, owes_since_, is_up_ ? kLifelineSilence : kConnectTimeout);
}

void Lifeline::close_if_useless(Instant now, Effects& fx) {
  if (connection_ == 0) return;
  const KnownNode* leader = router_.presumed_node();
  if (leader != nullptr && (leader->id != node_ || leader->cell.id != cell_)) {
    backoff_ = {};
    is_balanced_ = false;
    close(now, fx);
  } else if (wanted_until_ <= now) {
    close(now, fx);
  } else if (give_up_at() <= now) {
    if (is_up_) patience_.on_hang_up(now);
    close(now, fx);
  }
}

void Lifeline::open_if_needed(bool has_leases, bool has_reads, Instant now, Effects& fx) {
  if (overdue_at_ <= now) {
    overdue_at_ = kNever;
    // The kernel of a stopped or killed leader goes on sending what it has, for many seconds.
    if (now < wanted_until_ && !HF_MUTANT(last_bytes_hide_failover)) router_.doubt_leader();
    // Many small answers are bulk too, and a node in between hides a large one until it is whole.
    if (has_reads) on_bulk(now);
  }
  wants_retry_ = false;
  if (connection_ != 0 || !has_leases || wanted_until_ <= now) return;
  const KnownNode* leader = router_.presumed_node();
  if (leader == nullptr || HF_MUTANT(renewals_behind_bulk)) return;
  wants_retry_ = now < retry_at_;
  if (wants_retry_) return;
  connection_ = router_.new_connection();
  cell_ = leader->cell.id;
  node_ = leader->id;
  owes_since_ = now;
  patience_.on_dialled(now);
  fx.connects.push_back(
      {connection_, leader->address, leader->is_detour || is_balanced_, leader->connection});
}

Instant Lifeline::next_timer() const {
  if (connection_ != 0) return std::min({overdue_at_, wanted_until_, give_up_at()});
  return std::min(overdue_at_, wants_retry_ ? retry_at_ : kNever);
}

}  // namespace holdfast::client
