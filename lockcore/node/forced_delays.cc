// L7: the wait and the lock-delay of a forced release count from when a leader has applied it.
//
// apply() counts them from the batch's timestamp. But until the leader has applied the batch,
// renewals still tell the holder that it has the lock. So the leader doesn't let cell time advance
// between the timestamp and that moment, and none of their time is used up.
#include <algorithm>
#include <variant>

#include "lockcore/base/mutant.h"
#include "lockcore/node/node_state.h"

namespace holdfast::node {

bool has_force(const locks::Batch& batch) {
  return std::ranges::any_of(batch.commands, [](const locks::Command& command) {
    return std::holds_alternative<locks::ForceRelease>(command.body);
  });
}

void Node::State::follow_forces(const locks::Batch& batch, base::Revision before,
                                base::Instant now) {
  const base::MetaRow& meta = table.meta();
  if (!has_force(batch)) return;
  bool took_effect = false;
  table.visit_events(before, [&took_effect](const base::EventRow& event) {
    took_effect = event.type == base::EventType::kForce;
    return !took_effect;
  });
  if (took_effect) last_force = {meta.leader, meta.cell_time_ms};
  if (!leader) return;
  leader->force_sealed_ms.reset();
  if (!took_effect || HF_MUTANT(stall_uses_up_delay)) return;
  leader->since = now;
  leader->since_cell_ms = meta.cell_time_ms;
}

// state.db doesn't record whether a running lock-delay comes from a forced release. Assume that it
// does if any live lease has a lock-delay configured. Otherwise the former holder's lease has
// ended, so no renewal can have told it that it still has the lock.
void Node::State::assume_force() {
  if (!table.next_delay_end()) return;
  bool may_be_forced = table.counts().forced_holds != 0;
  table.for_each_lease(
      [](void* found, const base::LeaseRow& lease) {
        *static_cast<bool*>(found) |= lease.lock_delay_ms != 0;
      },
      &may_be_forced);
  if (may_be_forced) last_force = {table.meta().leader, table.meta().cell_time_ms};
}

// Whether the former holder may still be unaware of the last forced release. If so, a new leader
// must not count the elapsed time toward the wait or delay. For example, the followers apply the
// release, while the old leader waits for its own disk and renews the holder's lease until it
// resigns. Only a later log entry with a higher cell time, or from another leader, rules this out.
bool Node::State::may_force_be_untold() const {
  return last_force.leader == table.meta().leader && last_force.leader &&
         last_force.cell_ms == table.meta().cell_time_ms && !HF_MUTANT(successor_uses_up_delay);
}

}  // namespace holdfast::node
