#include "tests/sim/checkers/ending_checker.h"

#include <algorithm>

#include "lockcore/base/limits.h"

namespace holdfast::sim {
namespace {

constexpr uint64_t kLookEveryMs = 100;
constexpr uint64_t kRoundingMs = 2;

uint64_t cell_ms(const node::Node& node, base::Instant now) {
  return node.age_ms(0, now);
}

// Else it was somebody else's before.
bool may_renew(const node::Node& node, const base::LeaseRow& lease,
               const node::RenewRequest& request) {
  const bool is_bound = lease.adopted != 0 || lease.drop_on_disconnect || lease.ttl_number != 0;
  if (is_bound && lease.client != request.client) return false;
  return !node.table().refuse_renewal(lease.id, request.by);  // tenants check that by the model
}

}  // namespace

void EndingChecker::begin_reign(const node::Node& node, base::Instant now) {
  if (node.replica().ballot() == ballot_) return follow_cell_time(node, now);
  ballot_ = node.replica().ballot();
  leases_.clear();
  closes_.clear();
  unanswered_.clear();
  overtaken_.clear();
  looked_at_ = node.table().meta().revision;
  turn_at_ = now;
  turn_ms_ = looked_ms_ = cell_ms(node, now);
  look_at_ms_ = resumed_ms_ = 0;
}

void EndingChecker::on_renewal(const node::Node& node, const node::RenewRequest& request,
                               base::Instant arrived, base::Instant now) {
  if (!node.active()) {
    // One that doesn't lead sends it away.
    if (node.replica().role() != paxos::Role::kLeader) return;
    held_.insert(request.leases.begin(), request.leases.end());
    return;
  }
  begin_reign(node, now);
  if (request.by.is_named() && request.leases.size() == 1)
    unanswered_[request.leases[0]] = ++arrivals_;
  for (const base::LeaseId id : request.leases) {
    const base::LeaseRow* row = node.table().lease(id);
    if (row == nullptr) continue;
    if (!may_renew(node, *row, request)) continue;
    const uint64_t due_ms = cell_ms(node, now) + row->ttl_ms;
    Lease& lease = leases_[id];
    if (cell_ms(node, arrived) < lease.until_ms) {
      lease.until_ms = cell_ms(node, arrived) + row->ttl_ms;
    }
    lease.due_ms = due_ms;
    lease.renewed_ms = cell_ms(node, now);
    lease.via = request.via;
  }
}

void EndingChecker::on_renewed(const node::Node& node, const node::RenewRequest& request,
                               base::Instant now) {
  if (!node.active()) return;
  for (const base::LeaseId id : request.leases) {
    const base::LeaseRow* row = node.table().lease(id);
    if (row == nullptr || !may_renew(node, *row, request)) continue;
    const auto left_ms = static_cast<uint64_t>(node.remaining_ms(id, now).value_or(0));
    if (left_ms >= row->ttl_ms) continue;
    world_.fail("lease " + std::to_string(id.value) + " has " + std::to_string(left_ms) + " of " +
                std::to_string(row->ttl_ms) + " ms left just after it was renewed");
  }
}

void EndingChecker::on_disconnected(const node::Node& node, uint64_t via, base::Instant now) {
  if (!node.active() && !node.replica().is_dormant()) return;
  begin_reign(node, now);
  for (auto& [id, lease] : leases_) {
    const base::LeaseRow* row = node.table().lease(id);
    if (row == nullptr || !row->drop_on_disconnect) continue;
    const uint64_t grace_ms = cell_ms(node, now) + base::kDisconnectGraceMs;
    lease.until_ms = std::min(lease.until_ms, grace_ms);
    if (lease.via == via && node.active()) lease.due_ms = std::min(lease.due_ms, grace_ms);
  }
}

void EndingChecker::on_command(const node::Node& node, const locks::Command& command,
                               base::Instant now) {
  const auto* close = std::get_if<locks::CloseLease>(&command.body);
  if (close == nullptr || !node.active() || !node.table().would_close(command)) return;
  begin_reign(node, now);
  const locks::OpState state = node.table().op_state(command.op.client, command.op.number);
  if (state == locks::OpState::kAnswered || state == locks::OpState::kSettled) return;
  closes_.push_back({close->lease, {command.op.client, command.op.number}, state});
}

// L5: the leader skips a checkpoint that falls due while the lease's close is pending.
void EndingChecker::note_pending_closes(const locks::LockTable& table, uint64_t now_ms) {
  std::erase_if(closes_, [&](const PendingClose& close) {
    if (table.lease(close.lease) == nullptr) return true;
    const auto lease = leases_.find(close.lease);
    if (lease == leases_.end()) return false;
    lease->second.closing_ms = now_ms;
    return table.op_state(close.operation.client, close.operation.number) != close.state;
  });
}

void EndingChecker::on_turn(const node::Node& node, base::Instant now) {
  if (std::exchange(was_active_, node.active()) && !node.active()) note_dormancy();
  if (!node.active()) return;
  begin_reign(node, now);
  const uint64_t now_ms = cell_ms(node, now);
  turn_at_ = now;
  note_pause(node.table(), now_ms);
  check_not_early(node.table());
  check_renewals_go_on(node);
  check_time_is_logged(node, now_ms);
  for (const base::LeaseId id : std::exchange(held_, {})) {
    const base::LeaseRow* row = node.table().lease(id);
    if (row != nullptr) leases_[id] = {now_ms + row->ttl_ms, 0, now_ms, 0};
  }
  if (std::exchange(resumes_, false)) resumed_ms_ = now_ms;
  if (now_ms < look_at_ms_) return;
  look_at_ms_ = now_ms + kLookEveryMs;
  const uint64_t before_ms = std::exchange(looked_ms_, now_ms);
  // A leader without a quorum's word for an election timeout steps down: so long its confirm round
  // may take, and the one before it. With limits this small everybody's commands come first, too.
  const int64_t turn_ms = 2 * (options_.max_delay_us + options_.max_fsync_us) / 1'000;
  const int64_t queue_ms =
      options_.client_count() * turn_ms / (options_.in_flight * options_.in_batch);
  const auto patience_ms = static_cast<uint64_t>(1'000 + 2 * options_.election_ms +
                                                 4 * options_.heartbeat_ms + queue_ms);
  const uint64_t applied_ms = node.table().meta().cell_time_ms;
  if (now_ms > applied_ms + patience_ms) resumed_ms_ = now_ms;  // what it proposed may be stuck
  std::erase_if(leases_,
                [&](const auto& each) { return node.table().lease(each.first) == nullptr; });
  note_pending_closes(node.table(), now_ms);
  for (const base::LeaseId id : node.table().lease_ids({}, SIZE_MAX)) {
    const base::LeaseRow& row = *node.table().lease(id);
    const uint64_t left_ms = row.left_ms != 0 ? row.left_ms : row.ttl_ms;
    Lease& lease = leases_.try_emplace(id, Lease{now_ms + left_ms, before_ms + left_ms, now_ms, 0})
                       .first->second;
    // Since the last look it may have had any TTL. A shorter one counts at once, a longer one only
    // from a renewal. An adoption resets the number that tells of it, so it counts as a change too.
    const std::tuple changed_by{row.ttl_number, row.adopted,
                                row.adopted != 0 ? row.client : base::ClientId{}};
    if (std::exchange(lease.changed_by, changed_by) != changed_by) {
      lease.until_ms = std::min(lease.until_ms, before_ms + base::kMinLeaseTtlMs);
      lease.due_ms = std::min(lease.due_ms, now_ms + row.ttl_ms);
      lease.was_retimed = true;
    }
    // Another leader would give it `left_ms`, which may be too much by what passes between two
    // checkpoints.
    const bool is_kept = row.left_ms != 0;
    const uint64_t end_ms = is_kept ? lease.due_ms : lease.renewed_ms + row.ttl_ms;
    const uint64_t step_ms = row.ttl_ms / base::kCheckpointStepsPerTtl;
    const uint64_t kept_ms = end_ms + step_ms;
    // G11: if the end of a checkpoint has waited for the disks, the next one isn't made up for.
    const uint64_t rest_ms = is_kept ? 0 : step_ms;
    const bool was_cut_short = is_kept && row.drop_on_disconnect;  // maybe, by a disconnect
    const bool is_long =
        row.ttl_ms >= static_cast<uint64_t>(options_.ttl_ms);  // as machine.cc says
    const bool may_have_skipped =
        lease.closing_ms && applied_ms <= *lease.closing_ms + step_ms + patience_ms;
    if (options_.checkpoints != 0 && is_long && !was_cut_short && row.adopted == 0 &&
        !lease.was_retimed && !may_have_skipped && applied_ms + left_ms > kept_ms + patience_ms &&
        applied_ms > resumed_ms_ + rest_ms + patience_ms) {
      return world_.fail("of lease " + std::to_string(id.value) + " it is kept that " +
                         std::to_string(left_ms) + " ms are left, unrenewed since " +
                         std::to_string(lease.renewed_ms) + " ms of cell time");
    }
    if (applied_ms <= std::max(lease.due_ms, resumed_ms_) + patience_ms) continue;
    return fail(id, lease.due_ms, applied_ms);
  }
}

// P14: if the leader resumes, it gives back the election timeout in which it heard no quorum. It
// also gives back a dormancy that is too short for note_pause().
void EndingChecker::note_dormancy() {
  unanswered_.clear();
  overtaken_.clear();
  resumes_ = true;
  for (auto& [id, lease] : leases_) {
    lease.due_ms += 2 * election_ms_;
    lease.renewed_ms += 2 * election_ms_;
  }
}

// L7 takes time out of cell time, but not out of leases.
void EndingChecker::follow_cell_time(const node::Node& node, base::Instant now) {
  if (!node.active()) return;
  bool was_forced = false;
  node.table().visit_events(looked_at_, [&](const base::EventRow& event) {
    was_forced = event.type == base::EventType::kForce;
    return !was_forced;
  });
  if (!was_forced) return;
  const base::Duration passed = now - std::exchange(turn_at_, now);
  const uint64_t expected_ms = turn_ms_ + static_cast<uint64_t>(passed.ms_floor());
  note_pause(node.table(), expected_ms);
  const uint64_t out_ms = expected_ms - std::min(expected_ms, cell_ms(node, now));
  const auto move_back = [](uint64_t& ms, uint64_t by_ms) { ms -= std::min(ms, by_ms); };
  for (auto& [id, lease] : leases_) {
    move_back(lease.due_ms, out_ms);
    move_back(lease.renewed_ms, out_ms);
    move_back(lease.until_ms, out_ms + kRoundingMs);
  }
  move_back(looked_ms_, out_ms + kRoundingMs);
  for (uint64_t* ms : {&turn_ms_, &look_at_ms_, &resumed_ms_}) move_back(*ms, out_ms);
}

// Cell time is rounded, so a pause of about an election timeout may count or not.
void EndingChecker::note_pause(const locks::LockTable& table, uint64_t now_ms) {
  const uint64_t pause_ms = now_ms - std::exchange(turn_ms_, now_ms);
  if (pause_ms + kRoundingMs < election_ms_) return;
  for (auto& [id, lease] : leases_) {
    const base::LeaseRow* row = table.lease(id);
    if (row == nullptr) continue;
    const auto later = [&](uint64_t end_ms, uint64_t by_ms) {
      return std::max(end_ms, std::min(end_ms + by_ms, now_ms + row->ttl_ms));
    };
    lease.due_ms = later(lease.due_ms, pause_ms);
    lease.renewed_ms = std::min(lease.renewed_ms + pause_ms, now_ms);
    // The expiry of a lease that was due before may be under way.
    const bool had_time = lease.until_ms > now_ms - pause_ms + kRoundingMs;
    if (had_time && pause_ms > election_ms_ + kRoundingMs)
      lease.until_ms = later(lease.until_ms, pause_ms - 1);
  }
}

void EndingChecker::check_not_early(const locks::LockTable& table) {
  if (table.meta().revision == looked_at_) return;
  table.visit_events(looked_at_, [this](const base::EventRow& event) {
    if (event.type != base::EventType::kLeaseExpire || cancelled_.contains(event.lease))
      return true;
    const auto lease = leases_.find(event.lease);
    if (lease == leases_.end() || event.at_cell_ms + kRoundingMs >= lease->second.until_ms) {
      return true;
    }
    world_.fail("lease " + std::to_string(event.lease.value) + " ended at " +
                std::to_string(event.at_cell_ms) + " ms of cell time, and had until " +
                std::to_string(lease->second.until_ms));
    return false;
  });
  looked_at_ = table.meta().revision;
}

// Confirm rounds answer renewals in the order of their arrivals. So a renewal that was overtaken
// waits for the log. A bystander's may wait there only for an expiry, or for a checkpoint's end.
void EndingChecker::check_renewals_go_on(const node::Node& node) {
  uint64_t last_answered = 0;
  std::erase_if(unanswered_, [&](const auto& renewal) {
    const auto& [id, arrival] = renewal;
    if (node.renewal_under_way(id)) return false;
    last_answered = std::max(last_answered, arrival);
    if (overtaken_.erase(id) != 0 && node.table().lease(id) != nullptr) {
      world_.fail("a refused command held back a renewal of lease " + std::to_string(id.value));
    }
    return true;
  });
  for (const auto& [id, arrival] : unanswered_) {
    const base::LeaseRow* row = node.table().lease(id);
    if (arrival > last_answered || row == nullptr || options_.checkpoints != 0) continue;
    if (row->owner->user == kBystander && row->owner->proven.is_named()) overtaken_.insert(id);
  }
}

// A node that was away counts on from the last batch. So it must not be old while a wait runs.
void EndingChecker::check_time_is_logged(const node::Node& node, uint64_t now_ms) {
  const base::MetaRow& meta = node.table().meta();
  const bool is_idle =
      node.replica().can_propose() && node.replica().next_slot() == meta.applied.next();
  const uint64_t end_ms = node.table().next_delay_end().value_or(0);
  if (!is_idle || end_ms <= now_ms) return;
  const uint64_t step_ms = std::max<uint64_t>(1'000, (end_ms - meta.cell_time_ms) / 16);
  if (now_ms <= meta.cell_time_ms + step_ms + kRoundingMs) return;
  world_.fail("a wait runs until " + std::to_string(end_ms) + " ms of cell time, and at " +
              std::to_string(now_ms) + " ms the log's last time is " +
              std::to_string(meta.cell_time_ms));
}

void EndingChecker::fail(base::LeaseId id, uint64_t due_ms, uint64_t applied_ms) {
  world_.fail("lease " + std::to_string(id.value) + " was to end at " + std::to_string(due_ms) +
              " ms of cell time, and lives at " + std::to_string(applied_ms) + " ms");
}

}  // namespace holdfast::sim
