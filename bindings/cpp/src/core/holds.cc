#include "bindings/cpp/src/core/holds.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Duration;
using base::Instant;
using base::kNever;

namespace {

constexpr size_t kMaxLoggedNames = 3;

Failure failure_of(const Hold& hold, Code code, const std::string& what) {
  return {code, "'" + hold.facts.lock + "' " + what, {}};
}

Failure closed_with_session(const Hold& hold) {
  return failure_of(hold, Code::not_held, "was released when its session was closed");
}

}  // namespace

std::string loss_record(const std::string& lock, base::Token token, std::string_view cause) {
  return fmt::format("lost '{}' with token {}: {}", lock, token.value, cause);
}

// The certainty includes max_hold, so the hold expires on time even if the timer fires late.
Hold::Hold(Facts own_facts, base::Token token, base::Mode mode, const Claimant& claimant)
    : facts(std::move(own_facts)),
      token_(token.value),
      mode_(mode),
      certainty_(HF_MUTANT(max_hold_ends_by_timer) ? kNever : facts.ends),
      claimant_(claimant),
      losses_checked_(facts.losses) {}

Duration Hold::left(Instant now) const {
  if (HF_MUTANT(hold_outlives_session)) return certainty_.left(now);
  return std::min(certainty_.left(now), facts.session->left(now));
}

std::optional<Failure> Hold::loss() const {
  if (loss_ == Loss::kNone && stage_ != Stage::kSessionLost) return std::nullopt;
  Failure failure = lock_lost(facts.lock, loss_cause());
  if (is_overdue()) failure.detail = {{"maxHoldMs", std::to_string(facts.terms.max_hold_ms)}};
  return failure;
}

std::string Hold::loss_cause() const {
  if (is_overdue()) return "it was held for longer than its max_hold";
  if (stage_ == Stage::kSessionLost) return *session_loss_;
  return loss_ == Loss::kForced ? kByForce : "";
}

// -- beginning and ending -------------------------------------------------------------------------

std::shared_ptr<Hold> Holds::add(Hold::Facts facts, base::Token token, base::Mode mode,
                                 const Claimant& claimant) {
  facts.id = ++last_id_;
  if (const auto ms = static_cast<int64_t>(facts.terms.max_hold_ms); ms != 0) {
    facts.ends = facts.since + Duration::from_ms(ms);
  }
  auto hold = std::make_shared<Hold>(std::move(facts), token, mode, claimant);
  holds_[claimant.session].emplace(last_id_, hold);
  by_object_.emplace(object_key(*hold), hold.get());
  if (hold->facts.ends != kNever) by_end_.emplace(std::pair(hold->facts.ends, last_id_), hold);
  agents_.add(claimant);
  return hold;
}

void Holds::lose(Hold& hold, Hold::Loss loss, Effects& fx) {
  hold.certainty_.end();
  hold.loss_ = loss;
  fx.log(hold.has_loss_handler_ ? LogLevel::info : LogLevel::warning,
         loss_record(hold.facts.lock, hold.token(), hold.loss_cause()));
  fx.session_events.push_back({hold.session(), HoldLost{hold.facts.id, *hold.loss()}});
}

// The caller must have its own shared_ptr to the hold, because this erases Holds' pointers to it.
void Holds::forget(Hold& hold, Hold::Stage stage) {
  HF_ASSERT(keeps(hold));
  hold.certainty_.end();
  hold.stage_ = stage;
  agents_.remove(hold.claimant_);
  by_object_.erase(object_key(hold));
  by_end_.erase({hold.facts.ends, hold.facts.id});
  holds_.at(hold.session()).erase(hold.facts.id);
}

void Holds::end_session(SessionId session, const Failure* loss, Effects& fx) {
  const bool is_closed = loss == nullptr;
  const auto cause = is_closed ? nullptr : std::make_shared<const std::string>(loss->message);
  const OfSession& kept = holds_[session];
  while (!kept.empty()) {
    const std::shared_ptr<Hold> hold = kept.begin()->second;
    hold->session_loss_ = cause;
    forget(*hold, is_closed ? Hold::Stage::kSessionClosed : Hold::Stage::kSessionLost);
    if (const Ref ref = std::exchange(hold->release_, std::nullopt).value_or(0); ref != 0) {
      fx.completions.push_back({ref, is_closed ? closed_with_session(*hold) : *hold->loss()});
    }
  }
  holds_.erase(session);
}

// -- for the log ----------------------------------------------------------------------------------

std::string Holds::names_of(SessionId session) const {
  const auto kept = holds_.find(session);
  if (kept == holds_.end()) return {};
  std::string names;
  size_t count = 0;
  for (const auto& [id, hold] : kept->second) {
    if (count == kMaxLoggedNames) {
      return fmt::format("{} and {} more", names, kept->second.size() - count);
    }
    names += fmt::format("{}'{}'", count++ == 0 ? "" : ", ", hold->facts.lock);
  }
  return names;
}

bool Holds::all_have_loss_handlers(SessionId session) const {
  const auto kept = holds_.find(session);
  if (kept == holds_.end() || kept->second.empty()) return false;
  return std::ranges::all_of(kept->second,
                             [](const auto& each) { return each.second->has_loss_handler_; });
}

// -- owners ---------------------------------------------------------------------------------------

Holds::ObjectKey Holds::object_key(const Hold& hold) {
  return {hold.facts.terms.object, hold.claimant_.owner, hold.facts.id};
}

bool Holds::is_held_by(uint64_t object, base::AgentId owner) const {
  const auto first = by_object_.lower_bound({object, owner, 0});
  const auto end = by_object_.upper_bound({object, owner, last_id_});
  return object != 0 && std::any_of(first, end, [](const auto& each) {
           return !each.second->certainty_.has_ended();
         });
}

void Holds::hand_over(Hold& hold, base::AgentId owner) {
  if (!keeps(hold) || HF_MUTANT(handover_unheard)) return;
  agents_.remove(hold.claimant_);
  by_object_.erase(object_key(hold));
  hold.claimant_.owner = owner;
  agents_.add(hold.claimant_);
  by_object_.emplace(object_key(hold), &hold);
}

// -- converting -----------------------------------------------------------------------------------

std::optional<Failure> Holds::refuse_conversion(const Hold& hold, Instant now) const {
  const bool is_released = hold.stage_ == Hold::Stage::kGivenBack || hold.release_;
  if (is_released && !hold.is_overdue()) {
    return failure_of(hold, Code::not_held, "was released already");
  }
  if (!keeps(hold) || hold.loss_ != Hold::Loss::kNone || hold.facts.ends <= now) {
    return lock_lost(hold.facts.lock, hold.loss_cause());
  }
  if (hold.conversion_ == 0) return std::nullopt;
  return failure_of(hold, Code::invalid_argument,
                    "is already waiting for a conversion to another mode");
}

// Store the token first, so that a thread that sees the new mode also sees the new token.
void Holds::on_converted(Hold& hold, base::Token token, base::Mode mode) {
  hold.token_ = token.value;
  hold.mode_ = mode;
}

void Holds::end_conversion(const std::shared_ptr<Hold>& hold) {
  hold->conversion_ = 0;
  if (const auto ref = std::exchange(hold->release_, {})) converted_.emplace_back(hold, *ref);
}

// -- releasing ------------------------------------------------------------------------------------

std::optional<Failure> Holds::release(Hold& hold, Instant asked_at, Effects& fx) {
  hold.certainty_.end();
  // The program may have seen max_hold expire before the timer fired.
  const bool is_late = hold.facts.ends <= asked_at && !HF_MUTANT(late_release_succeeds);
  if (is_late && keeps(hold) && hold.loss_ == Hold::Loss::kNone) {
    hold.loss_ = Hold::Loss::kOverdue;
    fx.log(LogLevel::warning, loss_record(hold.facts.lock, hold.token(), hold.loss_cause()));
  }
  if (hold.is_overdue() && !hold.facts.terms.release_by_hand) return hold.loss();
  switch (hold.stage_) {
    case Hold::Stage::kKept: return std::nullopt;
    case Hold::Stage::kSessionLost: return hold.loss();
    case Hold::Stage::kSessionClosed: return closed_with_session(hold);
    case Hold::Stage::kGivenBack: break;
  }
  return failure_of(hold, Code::not_held, "was released already");
}

CallId Holds::give_back(Hold& hold, Ref ref) {
  if (hold.conversion_ == 0 || HF_MUTANT(released_while_converting)) {
    forget(hold, Hold::Stage::kGivenBack);
    return 0;
  }
  HF_ASSERT(hold.release_.value_or(0) == 0);
  hold.release_ = ref;
  return hold.conversion_;
}

Instant Holds::next_timer() const {
  return by_end_.empty() ? kNever : by_end_.begin()->first.first;
}

std::vector<std::shared_ptr<Hold>> Holds::take_overdue(Instant now, Effects& fx) {
  std::vector<std::shared_ptr<Hold>> overdue;
  while (next_timer() <= now) {
    std::shared_ptr<Hold> hold = std::move(by_end_.extract(by_end_.begin()).mapped());
    if (hold->certainty_.has_ended()) continue;  // already lost, or about to be released
    lose(*hold, Hold::Loss::kOverdue, fx);
    const bool stays = hold->facts.terms.release_by_hand && !HF_MUTANT(by_hand_given_back);
    if (!stays && !HF_MUTANT(overdue_hold_kept)) overdue.push_back(std::move(hold));
  }
  return overdue;
}

// -- forced releases ------------------------------------------------------------------------------

// Whether an invalid token would prove a loss. It doesn't during a conversion, which replaces it.
bool Holds::is_sure(const Hold& hold) {
  return !hold.certainty_.has_ended() && hold.conversion_ == 0;
}

// A hold is in doubt if the lease's loss count has grown since the cell last confirmed the hold.
// Older cells don't count losses. If such a cell reports fewer holds than the client still has from
// before the renewal was sent, all of those holds are in doubt.
std::vector<Doubt> Holds::doubts(SessionId session, const HoldCounts& counts, Instant sent) const {
  const auto kept = holds_.find(session);
  if (kept == holds_.end() || HF_MUTANT(force_unnoticed)) return {};
  const auto counts_fewer_than = [&](size_t holds) { return counts.holds.value_or(holds) < holds; };
  if (counts.losses == 0 && !counts_fewer_than(kept->second.size())) return {};
  std::vector<Doubt> found;
  for (const auto& [id, hold] : kept->second) {
    if ((counts.losses != 0 || hold->facts.since < sent) && !hold->certainty_.has_ended()) {
      found.push_back({hold, hold->token(), counts.losses});
    }
  }
  if (counts.losses != 0 || !counts_fewer_than(found.size())) {
    std::erase_if(found, [](const Doubt& it) { return it.hold->losses_checked_ >= it.losses; });
  }
  return found;
}

bool Holds::all_stand(SessionId session, const HoldCounts& counts) const {
  const auto kept = holds_.find(session);
  if (kept == holds_.end()) return true;
  size_t believed = 0;
  for (const auto& [id, hold] : kept->second) {
    if (hold->certainty_.has_ended()) continue;
    if (hold->losses_checked_ < counts.losses) return false;
    ++believed;
  }
  return counts.holds.value_or(0) >= believed;
}

std::vector<Doubt> Holds::compare(const std::vector<Doubt>& doubts, const LeaseInfo& lease,
                                  Effects& fx) {
  std::set<uint64_t> tokens;
  for (const auto& [lock, token] : lease.holds) tokens.insert(token);
  std::vector<Doubt> open;
  for (const Doubt& doubt : doubts) {
    const bool is_listed = tokens.contains(doubt.token.value);
    if (is_listed || lease.holds.size() >= lease.hold_count || HF_MUTANT(cut_list_taken_whole)) {
      settle(doubt, is_listed, fx);
    } else if (open.size() < base::kMaxListedRows) {  // the others wait for the next renewal
      open.push_back(doubt);
    }
  }
  return open;
}

void Holds::settle(const Doubt& doubt, bool is_held, Effects& fx) {
  Hold& hold = *doubt.hold;
  if (is_held) {
    hold.losses_checked_ = doubt.losses;
  } else if (is_sure(hold) && hold.token() == doubt.token) {
    take_away(hold, fx);
  }
}

void Holds::take_away(Hold& hold, Effects& fx) {
  if (!hold.certainty_.has_ended()) lose(hold, Hold::Loss::kForced, fx);
}

// -- invariants -----------------------------------------------------------------------------------

size_t Holds::claims() const {
  return std::ranges::count_if(by_object_, [](const auto& each) {
    return static_cast<bool>(each.second->claimant_.at_cell);
  });
}

void Holds::check_invariants() const {
  size_t count = 0;
  for (const auto& [session, kept] : holds_) {
    count += kept.size();
    for (const auto& [id, hold] : kept) {
      const bool is_certain = !hold->certainty_.has_ended();
      HF_ASSERT(keeps(*hold));
      HF_ASSERT(by_object_.contains(object_key(*hold)));
      HF_ASSERT(!is_certain || hold->loss_ == Hold::Loss::kNone);
      HF_ASSERT(!is_certain || !hold->release_);
      HF_ASSERT(!is_certain || hold->facts.ends == kNever ||
                by_end_.contains({hold->facts.ends, id}));
      HF_ASSERT(!hold->release_ || hold->conversion_ != 0);
    }
  }
  HF_ASSERT(count == by_object_.size());
  HF_ASSERT(converted_.empty());
  for (const auto& [end, hold] : by_end_) HF_ASSERT(keeps(*hold));
}

}  // namespace holdfast::client
