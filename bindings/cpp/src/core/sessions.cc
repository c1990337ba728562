// Sessions: the instants of renewal, jeopardy and loss.
#include "bindings/cpp/src/core/sessions.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;

namespace {

// Renewal is due after a third of the ttl and overdue after two thirds; an attempt that isn't
// answered within a sixth is joined by another one.
constexpr int64_t kRenewParts = 3;
constexpr int64_t kRetryParts = 6;
// Those due within this part of the ttl join: sessions that were opened at different times come
// to be renewed together.
constexpr int64_t kJoinParts = 20;

Instant deadline_of(Instant sent, Duration ttl) {
  return HF_MUTANT(deadline_without_drift) ? sent + ttl : local_deadline(sent, ttl);
}

// G11: a long lease is renewed before the leader checkpoints it (L5). After that, a renewal would
// have to wait for the disks.
Duration renewal_interval(Duration ttl) {
  if (ttl < ttl_of(base::kMinCheckpointTtlMs) || HF_MUTANT(renewed_after_checkpoint)) {
    return ttl / kRenewParts;
  }
  const Duration step = std::min(ttl / static_cast<int64_t>(base::kCheckpointStepsPerTtl),
                                 ttl_of(base::kMaxCheckpointStepMs));
  return step * 4 / 5;
}

Instant renewal_of(const Session& session) {
  return session.good_sent + std::min(renewal_interval(session.ttl), session.longest_interval);
}

// A job that must stop before its deadline needs late answers as often as prompt ones.
Duration retry_interval(const Session& session) {
  const Duration beyond_window = session.ttl / kJoinParts + Duration{1};
  return std::clamp(session.longest_interval, beyond_window, session.ttl / kRetryParts);
}

Instant jeopardy_of(const Session& session) {
  return session.good_sent + session.ttl * 2 / kRenewParts;
}

}  // namespace

// The cell may cut a lease that ends with its connection to the grace, at any time after a renewal.
Duration counted_ttl(uint64_t ttl_ms, bool drop_on_disconnect) {
  if (!drop_on_disconnect || HF_MUTANT(drop_counts_on_all_of_it)) return ttl_of(ttl_ms);
  return std::min(ttl_of(ttl_ms), Duration::from_ms(base::kDisconnectGraceMs));
}

Session& Sessions::add(const locks::LeaseOpened& lease, Instant sent, bool by_hand, Instant now) {
  Session& session = pool_.take();
  session.lease = lease.lease;
  session.secret = lease.secret;
  session.ttl = counted_ttl(lease.ttl_ms, lease.drop_on_disconnect);
  session.drop_on_disconnect = lease.drop_on_disconnect;
  session.by_hand = by_hand;
  session.alive = true;
  ++alive_;
  session.good_sent = sent;
  session.deadline = deadline_of(sent, session.ttl);
  session.certainty = std::make_shared<Certainty>(session.deadline);
  // The first renewal of a lease that ends with its connection tells the cell which one that is.
  set_due(session, lease.drop_on_disconnect ? now : renewal_of(session));
  watch(session);
  return session;
}

Session* Sessions::find_alive(SessionId id) {
  Session* session = find(id);
  return session != nullptr && session->alive ? session : nullptr;
}

void Sessions::end(Session& session) {
  HF_ASSERT(session.alive);
  session.alive = false;
  session.certainty->end();
  set_suspended(session, false);
  if (--alive_ == 0) longest_ttl_ = {};
  due_.drop(session.slot);
  watch_.drop(session.slot);
}

void Sessions::let_go(SessionId id) {
  Session* session = find(id);
  HF_ASSERT(session != nullptr && session->users > 0);
  if (--session->users == 0 && !session->alive) pool_.give_back(*session);
}

void Sessions::Batch::add(const Session& session) {
  sessions.push_back(session.id);
  leases.push_back(session.lease);
  least_ttl = std::min(least_ttl, session.ttl);
}

Sessions::Batch Sessions::take_due(Instant now) {
  HF_ASSERT(due_.next() <= now);
  Batch batch;
  while (batch.leases.size() < base::kMaxRenewalsPerCall) {
    const Session& session = *pool_.in_slot(due_.first());
    // Each goes by its own ttl, or a long lease would put off the retry of a short one.
    if (due_.next() > now + session.ttl / kJoinParts) break;
    batch.add(session);
    due_.set(session.slot, now + retry_interval(session));  // beyond its window, so this ends
  }
  return batch;
}

Sessions::Batch Sessions::take_turn(Instant now) {
  Batch batch;
  const uint32_t slots = pool_.slots();
  for (uint32_t seen = 0; seen < slots && batch.leases.size() < base::kMaxRenewalsPerCall; ++seen) {
    turn_ = turn_ + 1 < slots ? turn_ + 1 : 0;
    const Session* session = pool_.in_slot(turn_);
    if (session == nullptr || !session->alive) continue;
    batch.add(*session);
    set_due(*session, now + retry_interval(*session));
  }
  return batch;
}

bool Sessions::on_renewed(Session& session, Instant sent, Instant now) {
  if (!session.alive || sent <= session.good_sent) return false;
  // G12: the answer may have been under way for most of the outage, and promise nothing any more.
  if (session.is_suspended && HF_MUTANT(resumed_from_answer)) sent = now;
  if (session.is_suspended && deadline_of(sent, session.ttl) <= now) {
    set_due(session, now);
    return false;
  }
  set_suspended(session, false);
  if (session.next_ttl && sent >= session.next_ttl->from) {
    session.ttl = std::exchange(session.next_ttl, std::nullopt)->ttl;
  }
  session.good_sent = sent;
  session.jeopardy_told = false;
  session.deadline = std::max(session.deadline, deadline_of(sent, session.ttl));
  session.certainty->set(session.deadline);
  set_due(session, renewal_of(session));
  watch(session);
  return true;
}

void Sessions::on_unanswered(Session& session, Instant again) {
  if (session.alive) set_due(session, again);
}

void Sessions::renew_by_hand(Session& session, bool by_hand, Instant now) {
  if (std::exchange(session.by_hand, by_hand) == by_hand) return;
  by_hand ? due_.drop(session.slot) : set_due(session, now);
}

void Sessions::renew_every(Session& session, Duration interval) {
  session.longest_interval = interval;
  set_due(session, renewal_of(session));
}

bool Sessions::begin_claim(Session& session, Instant now, Instant until) {
  if (now < session.claim_again_at) return false;
  session.claim_again_at = until;
  return true;
}

// G4: the cell may apply the call at any time from now on, or never. So the session counts on the
// shorter of the two TTLs until it has the answer.
bool Sessions::begin_ttl_change(Session& session, CallId call, uint64_t ttl_ms, Instant now) {
  const Duration ttl = counted_ttl(ttl_ms, session.drop_on_disconnect);
  session.ttl_change = {call, session.ttl, ttl};
  if (HF_MUTANT(shorter_ttl_counts_later)) return false;
  session.next_ttl.reset();
  if (ttl >= session.ttl) return false;
  const Instant before = session.deadline;
  session.ttl = ttl;
  session.deadline = std::min(before, deadline_of(now, ttl));
  if (!HF_MUTANT(shorter_ttl_unseen)) session.certainty->set(session.deadline);
  // As if a renewal with this TTL had given that deadline.
  session.good_sent = now - (deadline_of(now, ttl) - session.deadline);
  if (session.deadline != before) session.jeopardy_told = false;  // of the new deadline
  set_due(session, renewal_of(session));
  watch(session);
  return session.deadline != before;
}

void Sessions::end_ttl_change(Session& session, CallId call, bool is_applied, Instant now) {
  const Session::TtlChange& change = session.ttl_change;
  if (change.call == call) session.next_ttl = {is_applied ? change.wanted : change.before, now};
}

void Sessions::set_due(const Session& session, Instant at) {
  if (!session.by_hand || HF_MUTANT(hung_program_is_renewed)) due_.set(session.slot, at);
}

void Sessions::set_suspended(Session& session, bool is_suspended) {
  if (std::exchange(session.is_suspended, is_suspended) == is_suspended) return;
  is_suspended ? ++suspended_ : --suspended_;
}

void Sessions::watch(Session& session) {
  longest_ttl_ = std::max(longest_ttl_, session.ttl);
  if (session.is_suspended) {
    const Instant end = session.lost_at();
    return watch_.set(session.slot, HF_MUTANT(rides_out_too_long) ? end + session.ttl : end);
  }
  const Instant end = HF_MUTANT(loss_told_late) ? session.deadline + session.ttl : session.deadline;
  const bool told = session.jeopardy_told || HF_MUTANT(jeopardy_untold);
  watch_.set(session.slot, told ? end : std::min(jeopardy_of(session), end));
}

Instant Sessions::next_stop() {
  if (suspended_ > 0) return {};
  if (watch_.empty()) return base::kNever;
  const Session& session = *pool_.in_slot(watch_.first());
  return session.deadline - session.stop_margin;
}

Session* Sessions::take_watched(Instant now) {
  if (watch_.next() > now) return nullptr;
  Session& session = *pool_.in_slot(watch_.first());
  if (session.lost_at() > now) {
    session.jeopardy_told = true;
    set_suspended(session, session.deadline <= now);
    watch(session);
  }
  return &session;
}

void Sessions::hand_out(Session& session, Instant now) {
  session.jeopardy_told = false;
  // In an event of its own: what is told in this one comes before the session does.
  const Instant soon = std::max(jeopardy_of(session), now + Duration::from_ms(1));
  watch_.set(session.slot, std::min(soon, session.deadline));
}

void Sessions::check_invariants() {
  size_t alive = 0;
  size_t suspended = 0;
  pool_.for_each([&](const Session& session) {
    alive += session.alive;
    suspended += session.is_suspended;
    HF_ASSERT(session.alive || session.users > 0);
    HF_ASSERT(session.alive || session.certainty->has_ended());
  });
  HF_ASSERT(alive == alive_);
  HF_ASSERT(suspended == suspended_);
}

}  // namespace holdfast::client
