// ActiveLeader: all that a node knows only while it is the active leader of one ballot.
//
// The node makes it when its NewLeader is applied, and drops it when it steps down. So no deadline,
// queued command or decision is left for a later ballot (P13).
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "lockcore/locks/lock_table.h"
#include "lockcore/node/batcher.h"
#include "lockcore/node/bound_leases.h"
#include "lockcore/node/lease_clock.h"
#include "lockcore/node/tickets.h"
#include "lockcore/node/waiting.h"

namespace holdfast::node {

struct ActiveLeader {
  ActiveLeader(base::Ballot led, base::Instant now, uint64_t now_ms,
               const LeaseClock::Checkpoints& steps)
      : ballot(led), since(now), since_cell_ms(now_ms), clock(steps), last_turn(now) {}

  const base::Ballot ballot;
  bool is_dormant = false;  // P14: it has sent its callers away, and may resume

  // -- cell time
  base::Instant since;
  uint64_t since_cell_ms;  // the same moment
  uint64_t cell_ms(base::Instant now) const {
    return since_cell_ms + static_cast<uint64_t>((now - since).ms_floor());
  }
  std::optional<uint64_t> force_sealed_ms;  // of the batch under way with a forced release (L7)

  // -- commands
  Batcher batcher;
  OperationWaits operations;
  Tickets tickets;
  uint64_t time_proposed_ms = 0;  // an AdvanceTime to this cell time is queued, or was proposed
  bool slice_under_way = false;   // an AdvanceTime for LockTable::needs_slices()
  // The answer to a close, while the holds of its lease go in slices.
  struct HeldClose {
    base::LeaseId lease;
    locks::Reply reply;
    base::Instant until;
  };
  std::vector<HeldClose> held_closes;
  // The membership change that is decided; proposed at `slot`, unless that is 0.
  struct PendingChange {
    AdminCallers callers;
    locks::Reconfigure body;
    base::Slot slot;
    base::Principal by;
    base::Slot test_slot = {};  // of the empty batch before a change of voters; 0: not proposed
    bool is_draining = false;   // it removes this leader, which proposes nothing more
  };
  std::optional<PendingChange> change;

  // -- the wait of a restored cell
  struct RestoreWait {
    std::optional<uint64_t> registration;  // the number of the leader's own pending RegisterClient
    base::ClientId client;                 // its result, until it is used
    size_t policy_changes = 0;             // SetPolicy commands that are queued or proposed
  };
  RestoreWait restore_wait;

  // -- renewals and reads
  std::deque<ConfirmWait> confirms;      // `needed` ascends
  std::deque<ReadCall> confirmed_reads;  // `chosen` isn't applied yet; that ascends
  std::vector<RenewCall> held_renewals;  // confirmed, but the fate of a lease in them is open
  size_t renewing_leases = 0;            // named by all renewals that wait
  std::set<uint64_t> beyond_limit;  // connections whose renewal was let in since the last round
  base::Instant routine_round_at;   // routine renewals start no round before this
  base::Instant next_routine_round() const {
    return !confirms.empty() && confirms.back().needed == kUndrawn ? routine_round_at
                                                                   : base::kNever;
  }

  // -- leases
  LeaseClock clock;
  base::Instant last_turn;
  BoundLeases bound_leases;
  struct ExpiryRound {
    base::Confirm needed;
    base::Instant as_of;
  };
  std::optional<ExpiryRound> expiry_round;
  // Leases with a Close or an Expire queued or proposed, and how many: a renewal isn't answered
  // until that is applied (L3).
  std::unordered_map<base::LeaseId, uint32_t> ending;
  // The closes that count there. A close that the rules will refuse doesn't (A6).
  std::unordered_multimap<base::AnswerKey, base::LeaseId, AnswerKeyHash> closes;
  // Leases with a CheckpointLeases queued or proposed, which may be one that ends a checkpoint.
  // They count as checkpointed (L5).
  struct CheckpointsUnderWay {
    uint32_t count = 0;
    bool ends = false;         // the last one of them ends the checkpoint
    bool is_next_due = false;  // they have taken a whole step
  };
  std::unordered_map<base::LeaseId, CheckpointsUnderWay> checkpoints;
};

}  // namespace holdfast::node
