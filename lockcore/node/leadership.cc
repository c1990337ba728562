// Becoming active, stepping down, and what a leader decides by itself (L4).
#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/lowered_limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/node/node_state.h"

namespace holdfast::node {

using base::EntryKind;
using base::Error;
using base::ErrorCode;
using base::Instant;

// With so much unrecorded, a record is under way. Bulk work waits for it: at 100 % everybody would.
constexpr unsigned kBulkPercent = 60;

bool Node::State::is_active() const {
  // Both halves are needed: the replica may have stepped down in this very turn.
  return leader && replica.role() == paxos::Role::kLeader && replica.ballot() == leader->ballot;
}

void Node::State::follow_role(Effects& fx) {
  if (!led) return;
  const bool is_dormant = replica.is_dormant();
  const bool has_ballot = is_dormant || replica.role() == paxos::Role::kLeader;
  if (!has_ballot || replica.ballot() != led) return step_down(fx);
  if (!leader || std::exchange(leader->is_dormant, is_dormant) == is_dormant) return;
  (is_dormant ? fx.stepped_down : fx.became_active) = true;
  if (!is_dormant) return;
  // P14: another node may lead by now, so the callers must look for it.
  redirect_calls_of(*leader);
  redirect_now(fx);
  // G12: the outage began an election timeout ago. forgive_pause() gives all of it back.
  leader->last_turn = leader->last_turn - options.paxos.election;
}

// The first proposal of a ballot is its NewLeader (P3). When it is applied, everything that an
// earlier leader can have told anybody is applied too.
void Node::State::propose_new_leader(Instant now, WallClock wall, Effects& fx) {
  if (led || replica.role() != paxos::Role::kLeader || !replica.can_propose()) return;
  led = replica.ballot();
  // What isn't applied yet may have been sealed by a leader whose time was behind this node's: then
  // a lock-delay in it would end too early.
  const bool knows_all =
      replica.next_slot() == table.meta().applied.next() && !may_force_be_untold();
  const uint64_t cell_ms = knows_all ? known_cell_time_ms(now) : table.meta().cell_time_ms;
  locks::Batch batch{.cell_time_ms = cell_ms, .wall_ms = wall.ms, .commands = {}};
  batch.commands.push_back(locks::Command{{}, locks::NewLeader{led}});
  led_slot = replica.propose(EntryKind::kNewLeader, locks::encode_batch(batch), now, fx.paxos);
}

void Node::State::become_active(Instant now, Effects& fx) {
  HF_ASSERT(led && !leader);
  HF_ASSERT(replica.role() == paxos::Role::kLeader && replica.ballot() == led);
  leader.emplace(
      led, now, table.meta().cell_time_ms,
      LeaseClock::Checkpoints{options.checkpoint_min_ttl, options.checkpoint_longest_step});
  // L1: every lease has its full TTL from this moment, or what is left of it by a checkpoint.
  // Whatever renewal an earlier leader acknowledged had arrived before a quorum promised this
  // ballot, and so before now; and if it met a checkpoint, the end of that is applied.
  struct Context {
    LeaseClock* clock;
    Instant now;
  } context{&leader->clock, now};
  table.for_each_lease(
      [](void* raw, const base::LeaseRow& lease) {
        auto& to = *static_cast<Context*>(raw);
        const int64_t share = HF_MUTANT(new_leader_gives_less) ? 4 : 1;
        const auto ttl = base::Duration::from_ms(static_cast<int64_t>(lease.ttl_ms));
        const bool known = lease.left_ms != 0 && !HF_MUTANT(checkpoint_not_heeded);
        const auto left =
            known ? base::Duration::from_ms(static_cast<int64_t>(lease.left_ms)) : ttl;
        to.clock->add(lease.id, ttl, left / share, to.now);
      },
      &context);
  fx.became_active = true;
}

// Forgets everything that only a leader may know. Every pending call is answered with notLeader, in
// a moment if somebody else is about to lead.
void Node::State::step_down(Effects& fx) {
  led = {};
  led_slot = {};
  if (leader) {
    redirect_calls_of(*leader);
    fx.stepped_down |= !leader->is_dormant;
    leader.reset();
  }
  if (!replica.expects_leader()) redirect_now(fx);
}

// -- what only an active leader does: finish_turn() asks once whether it is one -------------------

// L4: a leader has a turn with each heartbeat. Without one for an election timeout it stood still,
// and no client could renew. Its sockets may not show that they tried: a client hangs up on a
// silent node, and asks for the status before it renews on a new connection.
void Node::State::forgive_pause(Instant now) {
  const base::Duration pause = now - std::exchange(leader->last_turn, now);
  if (pause > options.paxos.election && !HF_MUTANT(pause_counts_against_leases)) {
    leader->clock.forgive(pause, now);
  }
}

// Expiry takes two steps. When leases fall due, a confirm round is begun; only when it is through,
// those that are still due are proposed. The round does two things. It makes sure that this node
// still leads, so that a stopped and continued leader ends nobody's lease. And since its answers
// take a turn of the loop, every renewal that lay in a socket when the leases fell due, because the
// process was stopped or stalled, has been read by then and has moved its deadline.
void Node::State::expire(Instant now) {
  if (!leader->expiry_round && leader->clock.next_due() <= now) {
    leader->expiry_round = ActiveLeader::ExpiryRound{replica.want_confirm(), now};
  }
  if (!leader->expiry_round) return;
  if (replica.confirmed() < leader->expiry_round->needed && !HF_MUTANT(expired_unread)) return;
  std::vector<base::LeaseId> due;
  leader->clock.take_due(leader->expiry_round->as_of, base::limits.expirations_at_once, due);
  // The round counts for all that was due when it began: many don't need one for each command.
  if (due.size() < base::limits.expirations_at_once) leader->expiry_round.reset();
  // A6: a Close that is under way spares no lease, because apply() may refuse it.
  if (due.empty()) return;
  // Buckets hand leases out in an order of their own; by id, the order of opening is kept.
  std::sort(due.begin(), due.end());
  for (const base::LeaseId lease : due) ++leader->ending[lease];
  // P13: the ballot in which it is decided goes along; applied under another leader it does
  // nothing.
  leader->batcher.add(locks::Command{{}, locks::ExpireLeases{leader->ballot, std::move(due)}});
}

// L5: what is left of leases that go unrenewed for long is kept, so that leaders that come
// and go don't keep the leases of dead clients for ever. P13 makes it harmless under another
// leader.
void Node::State::checkpoint(Instant now) {
  if (leader->clock.next_unrenewed() > now) return;
  std::vector<LeaseClock::Left> due;
  leader->clock.take_unrenewed(now, base::kMaxCheckpointsPerCommand, due);
  locks::CheckpointLeases body{leader->ballot, {}};
  for (const LeaseClock::Left& lease : due) {
    if (leader->ending.contains(lease.lease)) continue;
    // One at a time, so that a stalled disk fills no queue.
    if (const auto before = leader->checkpoints.find(lease.lease);
        before != leader->checkpoints.end()) {
      before->second.is_next_due = true;
      continue;
    }
    if (HF_MUTANT(checkpointed_once) && table.lease(lease.lease)->left_ms != 0) continue;
    // Rounded up: a lease is never cut short. At least 1: 0 would end the checkpoint.
    body.leases.push_back({lease.lease, static_cast<uint64_t>(lease.left.ms_ceil())});
  }
  if (body.leases.empty()) return;
  std::sort(body.leases.begin(), body.leases.end(),
            [](const auto& a, const auto& b) { return a.lease < b.lease; });
  for (const auto& each : body.leases) leader->checkpoints[each.lease] = {.count = 1};
  leader->batcher.add(locks::Command{{}, std::move(body)});
}

// A lock-delay, a minimum hold and a restored cell's wait end by time alone, and cell time moves
// with batches.
void Node::State::advance_time(Instant now) {
  if (now < next_time_to_propose()) return;
  leader->time_proposed_ms = cell_time_ms(now);
  leader->batcher.add(locks::Command{{}, locks::AdvanceTime{leader->ballot}});
}

// At such an end, and in steps before it. A node that was away counts on from the last batch that
// it applied. Without the steps it would begin the whole wait anew if it came to lead an idle cell.
std::optional<uint64_t> Node::State::next_time_to_propose_ms() const {
  const uint64_t told_ms = std::max(table.meta().cell_time_ms, leader->time_proposed_ms);
  std::optional<uint64_t> due_ms = table.next_delay_end();
  if (due_ms && *due_ms <= leader->time_proposed_ms) due_ms.reset();
  std::optional<uint64_t> end_ms = table.next_timed_end(told_ms);
  if (const uint64_t wait_end_ms = restore_wait_end_ms().value_or(0); wait_end_ms > told_ms) {
    due_ms = std::min(due_ms.value_or(UINT64_MAX), wait_end_ms);
    end_ms = std::min(end_ms.value_or(UINT64_MAX), wait_end_ms);
  }
  if (!end_ms || HF_MUTANT(idle_leader_hides_time)) return due_ms;
  const uint64_t step_ms = std::clamp((*end_ms - told_ms) / base::kTimeStepsPerWait,
                                      base::kMinTimeStepMs, base::kMaxTimeStepMs);
  return std::min(due_ms.value_or(UINT64_MAX), told_ms + step_ms);
}

Instant Node::State::next_time_to_propose() const {
  const std::optional<uint64_t> due_ms = next_time_to_propose_ms();
  if (!due_ms || leader->force_sealed_ms) return base::kNever;
  const uint64_t after_ms = *due_ms - std::min(*due_ms, leader->since_cell_ms);
  return leader->since + base::Duration::from_ms(static_cast<int64_t>(after_ms));
}

// One slice after the other, with other clients' commands in between.
void Node::State::propose_slice(Instant now, Effects& fx) {
  std::erase_if(leader->held_closes, [&](const ActiveLeader::HeldClose& close) {
    if (table.ended_leases().contains(close.lease) && now < close.until) return false;
    tell(close.reply, fx);
    return true;
  });
  if (!table.needs_slices() || leader->slice_under_way || HF_MUTANT(ended_lease_stays)) return;
  record_soon = std::max(record_soon, table.meta().applied);
  if (table.unrecorded_percent() >= kBulkPercent) return;
  leader->slice_under_way = true;
  leader->batcher.add(locks::Command{{}, locks::AdvanceTime{leader->ballot}});
}

// P12: a batch is sealed when the writer becomes free, or is full; never by a timer. While a write
// is under way, what arrives gathers for the next one. If the followers have chosen everything
// without this node's write, its disk is the slow one, and isn't waited for. A batch also takes
// the place of an empty one, which would keep the writer busy.
void Node::State::seal_batches(Instant now, WallClock wall, Effects& fx) {
  bool may_seal = replica.writer_idle() || replica.next_slot() == replica.chosen_upto().next() ||
                  replica.slots_to_fill() > 0;
  leader->batcher.hold_back_large(backlog_percent() >= kBulkPercent);
  while (leader->batcher.ready() && replica.can_propose() && (may_seal || leader->batcher.full())) {
    if (leader->force_sealed_ms) return;  // L7: its outcome decides what time it is
    locks::Batch batch = leader->batcher.seal(cell_time_ms(now), wall.ms);
    drop_growth(batch, fx);
    drop_early_acquires(batch, fx);
    if (batch.commands.empty()) continue;
    if (has_force(batch)) leader->force_sealed_ms = batch.cell_time_ms;
    batch.level = replica.config().level;
    std::string value = locks::encode_batch(batch);
    const size_t bytes = value.size();
    const base::Slot slot = replica.propose(EntryKind::kCommands, std::move(value), now, fx.paxos);
    counters.batch_commands.add(batch.commands.size());
    leader->batcher.proposed({slot, std::move(batch), now, bytes});
    may_seal = false;
  }
}

// P11: so that a voter that lost the end of its log learns what is chosen there. L4: as a test
// write. Not no-ops, which are barriers here.
void Node::State::fill_slots(Instant now, WallClock wall, Effects& fx) {
  for (uint64_t left = replica.slots_to_fill(); left > 0 && replica.can_propose(); --left) {
    propose_empty_batch(now, wall, fx);
  }
}

base::Slot Node::State::propose_empty_batch(Instant now, WallClock wall, Effects& fx) {
  const locks::Batch nothing{cell_time_ms(now), wall.ms, {}};
  return replica.propose(EntryKind::kCommands, locks::encode_batch(nothing), now, fx.paxos);
}

uint64_t Node::State::cell_time_ms(Instant now) const {
  HF_ASSERT(leader.has_value());
  if (HF_MUTANT(cell_time_from_own_clock)) return static_cast<uint64_t>(now.ns) / 1'000'000;
  return leader->force_sealed_ms.value_or(leader->cell_ms(now));
}

Error Node::State::not_leader() const {
  if (replica.founding() != base::FoundingState::kFounded) {
    return Error{
        ErrorCode::kUnavailable, "the cell is not bootstrapped yet: " + replica.waiting_for(), {}};
  }
  const base::NodeId leads = replica.leader();
  if (!leads || (leads == options.paxos.self && !is_active())) {
    return Error{ErrorCode::kNotLeader, "this node is not the leader, and doesn't know of one", {}};
  }
  for (const base::Member& member : replica.config().members) {
    if (member.id != leads) continue;
    return Error{ErrorCode::kNotLeader,
                 "this node is not the leader; node " + std::to_string(leads.value) + " at " +
                     member.address + " is",
                 {{"leader", member.address}, {"leaderId", std::to_string(leads.value)}}};
  }
  return Error{ErrorCode::kNotLeader, "this node is not the leader", {}};
}

}  // namespace holdfast::node
