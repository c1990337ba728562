#include "lockcore/paxos/consensus/fan_out.h"

namespace holdfast::paxos {

namespace {

constexpr size_t kMaxDeferredBytes = 256 * 1024;
// The number of heartbeats after which the preferred quorum is selected again, in case other voters
// have become faster. Selecting has a cost, because the proposals then go to all voters.
constexpr int kPreferredHeartbeats = 20;

}  // namespace

VoterSet FanOut::for_proposals(VoterSet linked, Progress sent, base::Instant now) {
  if (deferred_bytes_ <= kMaxDeferredBytes) return for_round(linked, sent, now);
  deferred_bytes_ = 0;
  return linked;
}

VoterSet FanOut::for_round(VoterSet linked, Progress sent, base::Instant now) {
  const VoterSet at_once = linked & preferred_.value_or(linked);
  if (at_once != linked && flush_at_ == base::kNever) start_timer(sent, now);
  return at_once;
}

void FanOut::on_heartbeat(base::Slot proposed_upto) {
  if (++heartbeats_ >= kPreferredHeartbeats) ask_all(proposed_upto.next());
  flush_at_ = base::kNever;
  deferred_bytes_ = 0;
}

void FanOut::on_chosen(base::Slot slot, VoterSet votes, size_t last_voter,
                       base::Duration disk_wait) {
  if (preferred_ || slot < race_from_ || delay_ == base::Duration{}) return;
  // If the quorum didn't include the leader, prefer the leader over the quorum's slowest voter,
  // because the leader writes every entry anyway. Don't do so if the leader's own disk is slow.
  if (!votes.has(self_) && disk_wait < delay_) {
    votes.remove(last_voter);
    votes.add(self_);
  }
  preferred_ = votes;
  heartbeats_ = 0;
}

void FanOut::on_link_lost(size_t voter, base::Slot chosen_upto, base::Slot proposed_upto,
                          base::Instant now) {
  if (preferred_ && !preferred_->has(voter)) return;
  ask_all(chosen_upto.next());
  flush_at_ = now;
  expected_.slot = proposed_upto;  // makes on_tick() treat unchosen proposals as late
}

std::optional<FanOut::Flush> FanOut::on_tick(VoterSet linked, Progress sent, Progress answered,
                                             base::Instant now) {
  if (now < flush_at_) return std::nullopt;
  const bool is_late = answered.slot < expected_.slot || answered.confirm < expected_.confirm;
  const bool is_busy = expected_.slot < sent.slot;
  if (is_busy && !is_late) {
    // The preferred quorum is keeping up, so the other voters can wait for the next heartbeat.
    // Sending them the entries now would only add CPU and disk load to a busy cell.
    start_timer(sent, now);
    return std::nullopt;
  }
  flush_at_ = base::kNever;
  deferred_bytes_ = 0;
  if (!is_late) return Flush{};
  const VoterSet deferred = linked.without(preferred_.value_or(linked));
  ask_all(answered.slot.next());
  return Flush{deferred};
}

void FanOut::start_timer(Progress sent, base::Instant now) {
  flush_at_ = now + delay_;
  expected_ = sent;
}

void FanOut::ask_all(base::Slot from) {
  preferred_.reset();
  race_from_ = from;
}

}  // namespace holdfast::paxos
