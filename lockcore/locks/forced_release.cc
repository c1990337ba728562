// Forced releases. The hold ends at once, but its holder may still be working, so it keeps blocking
// others until the holder releases it, its lease ends, or one TTL has passed (G4).
#include "lockcore/base/lease_text.h"
#include "lockcore/base/mutant.h"
#include "lockcore/locks/lock_table_state.h"
#include "lockcore/locks/refusal.h"

namespace holdfast::locks {

using base::EventType;

std::optional<Answer> LockTable::State::execute(const OpId&, const ForceRelease& body,
                                                Applied& out) {
  const std::string note =
      with_proven_name(body.by.empty() ? body.reason : body.reason + " (" + body.by + ")");
  if (const base::ForcedHoldRow* forced = claims.forced().find(body.lock, body.token)) {
    return force_again(*forced, body.now, note);
  }
  Claim* hold = claims.find_hold(body.lock, body.token);
  if (hold == nullptr && HF_MUTANT(force_with_stale_token)) {
    const LockRef lock = claims.find(body.lock);
    if (lock != claims.end()) hold = lock->second.holders.front();
  }
  if (hold == nullptr) return token_not_held(body.lock, body.token);
  end_conversion_of(*hold, "forced", "was ended by an admin", out);
  count_loss(*hold);
  const base::LeaseRow& lease = hold->lease->row;
  bool waits = level >= base::kForcedWaitLevel && !body.now && lease.ended == 0;
  if (HF_MUTANT(force_waits_for_nobody)) waits = false;
  uint64_t wait_ms = lease.ttl_ms;
  if (HF_MUTANT(forced_wait_ends_early)) wait_ms /= 2;
  end_hold(*hold, EventType::kForce, "forced", note, waits ? wait_ms : 0);
  return Done{meta.revision};
}

Answer LockTable::State::force_again(const base::ForcedHoldRow& forced, bool now,
                                     const std::string& note) {
  if (!now) {
    base::Error error = token_not_held(forced.lock, forced.token);
    error.message += ": it was released by force, and blocks others until its holder stops";
    return error;
  }
  base::EventRow& event =
      log_event(EventType::kDelay, advance(), *leases.find(forced.lease), "ended");
  event.name = forced.lock;
  event.token = forced.token;
  event.note = note;
  end_forced_wait(forced);
  return Done{meta.revision};
}

// The release fails all the same, so that the program learns of its loss.
Refusal LockTable::State::release_forced(const Release& body) {
  const base::ForcedHoldRow* forced = claims.forced().find(body.lock, body.token);
  if (forced == nullptr || forced->lease != body.lease) return std::nullopt;
  end_forced_wait(*forced);
  return base::Error{base::ErrorCode::kNotHeld,
                     "lease " + base::lease_text(body.lease) + " doesn't hold lock \"" + body.lock +
                         "\" with token " + std::to_string(body.token.value) +
                         ": it was released by force",
                     {{"lock", body.lock}}};
}

void LockTable::State::end_forced_waits_of(const Lease& lease) {
  while (const base::ForcedHoldRow* forced = claims.forced().first_of(lease.row.id)) {
    end_forced_wait(*forced);
  }
}

void LockTable::State::end_due_forced_waits() {
  for (const base::ForcedHoldRow* forced = claims.forced().first_to_end();
       forced != nullptr && forced->until_ms <= meta.cell_time_ms;
       forced = claims.forced().first_to_end()) {
    end_forced_wait(*forced);
  }
}

void LockTable::State::end_forced_wait(const base::ForcedHoldRow& forced) {
  const LockRef lock = claims.find(forced.lock);
  claims.remove_forced(lock, forced.token, meta.cell_time_ms);
  touch(lock, lock->second.revision);
}

}  // namespace holdfast::locks
