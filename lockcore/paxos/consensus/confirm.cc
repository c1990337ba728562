#include "lockcore/paxos/consensus/confirm.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

ConfirmRounds::ConfirmRounds(const Options& options, Electorate electorate, size_t self,
                             base::Instant now)
    : heartbeat_(options.heartbeat),
      electorate_(std::move(electorate)),
      self_(self),
      confirmed_at_(now),
      echoed_(electorate_.voters(), 0),
      heartbeat_at_(now) {}

// A counter that was already sent can't be reused: its echo may have been sent before the request.
// Counter-example, with the slot number as the counter: A leads. B accepts A's slot 7, and its
// reply is delayed. B and C promise C's ballot, and C grants the lock to another client. A renewal
// reaches A, followed by B's old reply. A would confirm the renewal.
base::Confirm ConfirmRounds::want() {
  if (drawn_ == sent_ && !HF_MUTANT(confirm_drawn_early)) drawn_ = drawn_.next();
  wanted_ = drawn_;
  return wanted_;
}

base::Confirm ConfirmRounds::stamp() {
  sent_ = drawn_;
  return sent_;
}

void ConfirmRounds::start_broadcast() {
  if (drawn_ == sent_) drawn_ = drawn_.next();
  broadcast_ = stamp();
}

ConfirmRounds::Round ConfirmRounds::start_round(base::Instant now) {
  const bool is_due = now >= heartbeat_at_;
  // Only one requested round is in flight at a time. Later requests share the next one, so any
  // number of renewals costs one round per round trip.
  const bool is_wanted = wanted_ > broadcast_;
  if (!is_due && (!is_wanted || in_round_ > confirmed_)) return Round::kNone;
  start_broadcast();
  // Only a round that a request wanted counts as in flight. On a high-latency link a periodic round
  // is nearly always in flight, and requests would otherwise have to wait for it.
  if (is_wanted) in_round_ = broadcast_;
  // A round for a request doesn't postpone the periodic heartbeat, because it may go to only a
  // quorum, and all followers need to hear which slots are chosen.
  if (!is_due) return Round::kWanted;
  heartbeat_at_ = now + heartbeat_;
  return Round::kHeartbeat;
}

void ConfirmRounds::on_echo(size_t voter, base::Confirm echoed, base::Instant now) {
  if (echoed > sent_) return;  // no message has carried this counter
  echoed_[voter] = std::max(echoed_[voter], echoed.value);
  count_own_echo(now);
}

void ConfirmRounds::count_own_echo(base::Instant now) {
  echoed_[self_] = sent_.value;
  const base::Confirm reached{electorate_.reached_by_quorum(echoed_)};
  if (reached <= confirmed_) return;
  confirmed_ = reached;
  confirmed_at_ = now;
}

void ConfirmRounds::check_invariants() const {
  HF_ASSERT(confirmed_ <= sent_);
  HF_ASSERT(broadcast_ <= sent_);
  HF_ASSERT(sent_ <= drawn_);
  HF_ASSERT(wanted_ <= drawn_);
  for (const uint64_t echoed : echoed_) HF_ASSERT(echoed <= sent_.value);
}

}  // namespace holdfast::paxos
