#include "daemon/driver/damage_watch.h"

#include <algorithm>
#include <string>
#include <utility>

namespace holdfast::daemon {
namespace {

// Repair starts this long after corruption is found, so that whoever ran the check gets the result.
constexpr auto kMendAfter = base::Duration::from_ms(10'000);
// The minimum delay before a repair, in election timeouts. It lets the other nodes learn of the
// corruption, since each of them queries this node once per election timeout.
constexpr int64_t kMendAfterElections = 2;
constexpr auto kRepeatUnmended = base::Duration::from_ms(600'000);

}  // namespace

DamageWatch::DamageWatch(Verification before, base::Duration check_every, base::Duration election,
                         base::Instant now)
    : found_(std::move(before)),
      check_every_(check_every),
      mend_after_(std::max(kMendAfter, election * kMendAfterElections)),
      check_at_(now + check_every),
      unmended_(kRepeatUnmended) {}

bool DamageWatch::begin_check() {
  if (checking_ != 0) return false;
  checking_ = 2;
  found_.damage.clear();
  return true;
}

bool DamageWatch::take_due_check(base::Instant now) {
  if (now < check_at_) return false;
  check_at_ = now + check_every_;
  return true;
}

bool DamageWatch::take_due_mending(base::Instant now, bool may_discard_state) {
  if (now < mend_at_) return false;
  mend_at_ = may_discard_state ? base::kNever : now + mend_after_;
  if (may_discard_state) return true;
  if (const auto held_back = unmended_.admit("record", now)) {
    log_warn(
        "state.db is corrupt, and can't be repaired until more nodes with an intact "
        "copy are available: start any nodes that are down",
        {{"again", std::to_string(*held_back)}});
  }
  return false;
}

bool DamageWatch::on_finished(store::Finished& finished, bool others_vote, base::Instant now) {
  for (const base::Slot slot : finished.damaged) {
    ++found_.damaged;
    log_error("a row of the log is damaged, and not used",
              {{"event", "damage_found"}, {"slot", std::to_string(slot.value)}});
  }
  if (finished.compared) {
    found_.digest_slot = finished.compared->slot;
    found_.digest = finished.compared->digest;
  }
  bool record_is_damaged = false;
  for (store::Verified& verified : finished.verified) {
    if (--checking_ == 0) ++found_.finished;
    if (verified.of_state) found_.state_is_damaged = verified.damage.has_value();
    if (!verified.damage) continue;
    log_error("a database is damaged", {{"event", "damage_found"},
                                        {"database", verified.of_state ? "state.db" : "log.db"},
                                        {"reason", *verified.damage}});
    found_.damage = std::move(*verified.damage);
    record_is_damaged |= verified.of_state;
  }
  if (!record_is_damaged) return false;
  ++found_.damaged;
  if (others_vote) {
    mend_at_ = std::min(mend_at_, now + mend_after_);
  } else {
    log_error(
        "there is no other voter to repair state.db from: this node keeps running, but won't be "
        "able to restart. Restore a backup");
  }
  return true;
}

}  // namespace holdfast::daemon
