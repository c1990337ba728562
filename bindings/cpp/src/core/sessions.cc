// Sessions: the instants of renewal, jeopardy and loss.
#include "bindings/cpp/src/core/sessions.h"

#include <algorithm>
#include <utility>

#include "bindings/cpp/src/core/lease_time.h"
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

constexpr int kSessionSlotBits = 24;

Instant deadline_of(Instant sent, Duration ttl) {
  return HF_MUTANT(deadline_without_drift) ? sent + ttl : local_deadline(sent, ttl);
}

Instant jeopardy_of(const Session& session) {
  return session.good_sent + session.ttl * 2 / kRenewParts;
}

}  // namespace

Session& Sessions::add(base::LeaseId lease, std::string secret, Duration ttl, Instant sent,
                       bool by_hand) {
  Session& session = pool_.take();
  HF_ASSERT(session.slot < (1u << kSessionSlotBits));
  session.id = (++last_id_ << kSessionSlotBits) | session.slot;
  session.lease = lease;
  session.secret = std::move(secret);
  session.ttl = ttl;
  session.by_hand = by_hand;
  session.alive = true;
  ++alive_;
  session.good_sent = sent;
  session.deadline = deadline_of(sent, ttl);
  session.certainty = std::make_shared<Certainty>(session.deadline);
  set_due(session, sent + ttl / kRenewParts);
  watch(session);
  return session;
}

Session* Sessions::find(SessionId id) {
  Session* session = pool_.find(static_cast<uint32_t>(id & ((1u << kSessionSlotBits) - 1)));
  return session != nullptr && session->id == id ? session : nullptr;
}

bool Sessions::end(Session& session) {
  if (!session.alive) return false;
  session.alive = false;
  session.certainty->end();
  --alive_;
  due_.drop(session.slot);
  watch_.drop(session.slot);
  return true;
}

void Sessions::remove(Session& session) {
  HF_ASSERT(!session.alive);
  pool_.give_back(session);
}

Duration Sessions::take_due(Instant now, std::vector<SessionId>& sessions,
                            std::vector<base::LeaseId>& leases) {
  Duration least = Duration::from_ms(static_cast<int64_t>(base::kMaxLeaseTtlMs));
  if (due_.next() > now) return least;
  Instant join = now + pool_.at(due_.first()).ttl / kJoinParts;
  while (due_.next() <= join && leases.size() < base::kMaxRenewalsPerCall) {
    Session& session = pool_.at(due_.first());
    sessions.push_back(session.id);
    leases.push_back(session.lease);
    least = std::min(least, session.ttl);
    // A ttl of 500 ms gives 83 ms here: due again only after the join window, so this ends.
    due_.set(session.slot, std::max(now + session.ttl / kRetryParts, join + Duration{1}));
  }
  return least;
}

void Sessions::take_turn(Instant now, std::vector<SessionId>& sessions,
                         std::vector<base::LeaseId>& leases) {
  const uint32_t slots = pool_.slots();
  for (uint32_t seen = 0; seen < slots && leases.size() < base::kMaxRenewalsPerCall; ++seen) {
    turn_ = turn_ + 1 < slots ? turn_ + 1 : 0;
    Session* session = pool_.find(turn_);
    if (session == nullptr || !session->alive) continue;
    sessions.push_back(session->id);
    leases.push_back(session->lease);
    set_due(*session, now + session->ttl / kRetryParts);
  }
}

bool Sessions::on_renewed(Session& session, Instant sent) {
  if (!session.alive || sent <= session.good_sent) return false;
  if (session.next_ttl && sent >= session.next_ttl->from) {
    session.ttl = std::exchange(session.next_ttl, std::nullopt)->ttl;
  }
  session.good_sent = sent;
  session.jeopardy_told = false;
  session.deadline = std::max(session.deadline, deadline_of(sent, session.ttl));
  session.certainty->set(session.deadline);
  set_due(session, sent + session.ttl / kRenewParts);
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

bool Sessions::shorten(Session& session, Duration ttl, Instant now) {
  session.next_ttl.reset();
  if (ttl >= session.ttl) return false;
  const Instant before = session.deadline;
  session.ttl = ttl;
  session.deadline = std::min(before, deadline_of(now, ttl));
  if (!HF_MUTANT(shorter_ttl_unseen)) session.certainty->set(session.deadline);
  // As if a renewal with this TTL had given that deadline.
  session.good_sent = now - (deadline_of(now, ttl) - session.deadline);
  if (session.deadline != before) session.jeopardy_told = false;  // of the new deadline
  set_due(session, session.good_sent + ttl / kRenewParts);
  watch(session);
  return session.deadline != before;
}

void Sessions::set_due(const Session& session, Instant at) {
  if (!session.by_hand || HF_MUTANT(hung_program_is_renewed)) due_.set(session.slot, at);
}

void Sessions::watch(Session& session) {
  const Instant end = HF_MUTANT(loss_told_late) ? session.deadline + session.ttl : session.deadline;
  const bool told = session.jeopardy_told || HF_MUTANT(jeopardy_untold);
  watch_.set(session.slot, told ? end : std::min(jeopardy_of(session), end));
}

Session* Sessions::take_watched(Instant now) {
  if (watch_.next() > now) return nullptr;
  Session& session = pool_.at(watch_.first());
  if (session.deadline > now) {
    session.jeopardy_told = true;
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
  pool_.for_each([&](const Session& session) {
    alive += session.alive;
    HF_ASSERT(session.alive || session.ops > 0);
    HF_ASSERT(session.alive || session.certainty->has_ended());
  });
  HF_ASSERT(alive == alive_);
}

}  // namespace holdfast::client
