// S5: the leader enforces and ends the wait of a restored cell. See base/restore_wait.h.
#include "lockcore/base/restore_wait.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "lockcore/base/assert.h"
#include "lockcore/base/mutant.h"
#include "lockcore/node/node_state.h"

namespace holdfast::node {
namespace {

bool attaches_key(const locks::Body& body) {
  const auto* txn = std::get_if<locks::Txn>(&body);
  const auto has_lease = [](const locks::TxnOp& operation) { return !!operation.lease; };
  return txn != nullptr &&
         (std::ranges::any_of(txn->then, has_lease) || std::ranges::any_of(txn->orelse, has_lease));
}

bool ends_whole_cell_drain(const locks::Body& body) {
  const auto* policy = std::get_if<locks::SetPolicy>(&body);
  return policy != nullptr && policy->end && policy->key == base::whole_cell_drain_key();
}

bool is_policy_change(const locks::Command& command) {
  return std::holds_alternative<locks::SetPolicy>(command.body);
}

}  // namespace

std::optional<uint64_t> Node::State::restore_wait_end_ms() const {
  const base::PolicyRow* timer = table.policy(base::restore_timer_key());
  return timer != nullptr ? std::optional(base::end_of_restore_timer(*timer)) : std::nullopt;
}

std::optional<uint64_t> Node::restore_wait_left_ms(base::Instant now) const {
  const std::optional<uint64_t> end_ms = state_->restore_wait_end_ms();
  return end_ms ? std::optional(delay_remaining_ms(*end_ms, now)) : std::nullopt;
}

bool Node::State::has_restore_drain() const {
  const base::PolicyRow* drain = table.policy(base::whole_cell_drain_key());
  return drain != nullptr && (base::is_restore_drain(*drain) || HF_MUTANT(wait_ends_any_drain));
}

// The timer exists from the cell's first slot and never returns, so the applied state can decide.
std::optional<base::Error> Node::State::enforce_restore_wait(locks::Body& body) const {
  const bool ends_drain = ends_whole_cell_drain(body) && !HF_MUTANT(undrain_ends_the_wait);
  const bool attaches = attaches_key(body) && !HF_MUTANT(key_attached_in_the_wait);
  if (!(ends_drain || attaches) || !restore_wait_end_ms()) return std::nullopt;
  if (ends_drain && !has_restore_drain()) {
    // An operator's drain ends, and the wait's own takes its place.
    body = locks::SetPolicy{base::whole_cell_drain_key(),
                            false,
                            {},
                            base::kRestoreWaitReason,
                            base::kRestoreWaitAuthor};
    return std::nullopt;
  }
  // G7: clients know that this code may come from outside the log.
  return base::Error{
      base::ErrorCode::kResourceExhausted,
      fmt::format("{}: until then it grants no lock, and attaches no key to a lease. {}",
                  base::kRestoreWaitReason, base::restore_wait_advice()),
      {{"limit", "restoreWait"}}};
}

// Only a client can end a drain, so the leader registers as one. It does that in advance, so that
// after an operator has ended the timer, no later acquire can come before the end of the drain.
void Node::State::end_restore_wait(base::Instant now) {
  ActiveLeader::RestoreWait& wait = leader->restore_wait;
  const std::optional<uint64_t> end_ms = restore_wait_end_ms();
  if (!end_ms && !has_restore_drain()) return;
  const auto propose = [this](locks::OpId op, locks::Body body) {
    locks::Command command{
        std::move(op), std::move(body), {.name = "holdfastd", .local_admin = true}};
    locks::leave_out_extras(command, replica.config().level);
    note_proposed(command);
    leader->batcher.add(std::move(command));
  };
  // A pending change could replace the wait's drain with an operator's, which must stay.
  if (wait.policy_changes != 0) return;
  if (!wait.client) {
    if (wait.registration) return;
    wait.registration = random.next();
    return propose({{}, *wait.registration, 0, {}}, locks::RegisterClient{});
  }
  const bool is_early = end_ms && cell_time_ms(now) < *end_ms;
  if (is_early && !HF_MUTANT(restore_wait_skipped)) return;
  // If this client has expired, the drains remain, and a later turn registers another one.
  const base::ClientId client = std::exchange(wait.client, {});
  if (end_ms)
    propose({client, 1, 1, {}},
            locks::SetPolicy{base::restore_timer_key(), true, {}, "", base::kRestoreWaitAuthor});
  if (has_restore_drain())
    propose({client, 2, 1, {}},
            locks::SetPolicy{base::whole_cell_drain_key(), true, {}, "", base::kRestoreWaitAuthor});
  propose({client, 3, 1, {}}, locks::ForgetClient{});
}

void Node::State::note_proposed(const locks::Command& command) {
  leader->restore_wait.policy_changes += is_policy_change(command);
}

void Node::State::follow_restore_wait(const locks::Batch& own) {
  ActiveLeader::RestoreWait& wait = leader->restore_wait;
  if (wait.policy_changes != 0) {
    const auto applied = static_cast<size_t>(std::ranges::count_if(own.commands, is_policy_change));
    HF_ASSERT(applied <= wait.policy_changes);
    wait.policy_changes -= applied;
  }
  if (!wait.registration) return;
  for (const locks::Reply& reply : applied_scratch.replies) {
    if (reply.client || reply.number != wait.registration) continue;
    const auto* registered = std::get_if<locks::ClientRegistered>(&reply.answer);
    if (registered != nullptr) wait.client = registered->client;
    wait.registration.reset();
  }
}

}  // namespace holdfast::node
