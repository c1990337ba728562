#include "lockcore/locks/explain.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "lockcore/locks/agent_graph.h"
#include "lockcore/locks/lock_table.h"
#include "lockcore/locks/lock_table_state.h"

namespace holdfast::locks {
namespace {

// The front of a queue tells enough.
constexpr size_t kMaxWaitersOfLock = 20;
// Bounds the search for holders that wait, in claims and nested jobs looked at.
constexpr size_t kMaxSearchSteps = 100'000;
// Bounds the size of Explanation::chains. Blockers are still listed beyond it, without their chain.
constexpr size_t kMaxNestedJobs = 100;

// Whom a blocker keeps waiting: as Blocker::parent and Blocker::chain.
struct Parent {
  int index = -1;
  int chain = -1;
};

// The list has a limit, and a crowd must not push out the client that keeps everybody waiting. So
// the chains of waiting holders are followed to their ends first. The crowds get the room left.
class Explainer {
 public:
  Explainer(const PolicyTable& policies, const ForcedHolds& forced, const LeaseTable& leases,
            uint64_t now_ms, size_t limit)
      : policies_(policies), forced_(forced), leases_(leases), now_ms_(now_ms), limit_(limit) {}

  // An admin's: nothing under it is granted, to whoever asks.
  void add_drain(std::string_view lock, Parent parent) {
    const base::PolicyRow* drain = policies_.drain_of(lock);
    if (drain == nullptr) return;
    Blocker* blocker = next(std::string(lock), Blocker::Kind::kDrain, parent);
    if (blocker == nullptr) return;
    blocker->reason = drain->reason;
    blocker->since_wall_ms = drain->since_wall_ms;
  }

  // For a client that would ask for the lock exclusively now.
  void begin_with_lock(const LockMap::value_type& lock) {
    add_delay(lock, {});
    add_claims(lock.second, nullptr, {});
  }

  // Its own forced holds come first: this is how a script that renews the lease learns of them.
  void begin_with_lease(const Lease& lease) {
    asking_ = lease.row.id;
    forced_.visit_of(lease.row.id,
                     [this](const base::ForcedHoldRow& hold) { add_forced(hold, {}); });
    for (const Claim* wait = lease.waits.front(); wait != nullptr;
         wait = ClaimsOfLease::next(wait)) {
      add_those_in_the_way_of(*wait, {});
    }
    follow_nested_jobs({&lease, base::kScriptAgent}, -1);
  }

  Explanation finish() {
    for (; !crowd_.empty() && !is_cut_; crowd_.pop_front()) add(crowd_.front());
    return std::move(out_);
  }

 private:
  struct Entry {
    const Claim* claim;
    uint64_t position;
    Parent parent;
    bool needs_cause = false;  // a waiter, and nothing else in the list says why it waits
  };

  void add_those_in_the_way_of(const Claim& waiter, Parent parent) {
    add_drain(waiter.lock->first, parent);
    add_delay(*waiter.lock, parent);
    add_claims(waiter.lock->second, &waiter, parent);
  }

  // Adds the claims that continue a chain, and defers the others. No `waiter`: all are in the way.
  void add_claims(const Lock& lock, const Claim* waiter, Parent parent) {
    if (is_cut_) return;
    std::deque<Entry> chains, others;
    uint64_t position = 0;
    size_t waiters = 0;
    for (const Claim* claim = first_claim(lock); claim != nullptr && claim != waiter;
         claim = next_claim(*claim)) {
      if (!claim->held) ++position;
      if (waiter != nullptr && !stands_in_the_way(*claim, *waiter)) continue;
      const bool has_room = chains.size() + others.size() <= limit_;
      if (claim->held ? !has_room && steps_ >= kMaxSearchSteps : ++waiters > kMaxWaitersOfLock) {
        out_.truncated = true;
        break;
      }
      if (claim->held && agent_waits(*claim)) {
        chains.push_back({claim, position, parent});
      } else if (has_room) {
        others.push_back({claim, position, parent});
      }
    }
    if (chains.empty() && !others.empty()) {
      Entry& first = chains.emplace_back(others.front());
      others.pop_front();
      // A reader behind a writer is kept waiting by the readers that the writer waits for.
      first.needs_cause = !first.claim->held && waiter != nullptr && lock.lost == nullptr &&
                          policies_.drain_of(waiter->lock->first) == nullptr;
    }
    crowd_.insert(crowd_.end(), others.begin(), others.end());
    for (const Entry& entry : chains) add(entry);
  }

  bool agent_waits(const Claim& hold) {
    ++steps_;
    if (!hold.agent) return false;
    for (const Claim* wait = hold.lease->waits.front();
         wait != nullptr && ++steps_ < kMaxSearchSteps; wait = ClaimsOfLease::next(wait)) {
      if (wait->agent == hold.agent) return true;
    }
    return !nested_waits(agent_of(hold), steps_).empty();
  }

  // The waits of the jobs that run inside this one, at any depth, outermost first. Of several waits
  // for the same lock and mode only the first is returned, because they share their cause. The
  // result is incomplete if `steps` reaches kMaxSearchSteps.
  static std::vector<const Claim*> nested_waits(const Agent& outer, size_t& steps) {
    if (steps >= kMaxSearchSteps) return {};
    std::vector<const Claim*> waits;
    ByLockAndMode<bool> is_listed;
    std::vector<Agent> jobs = called_by(outer);
    for (size_t i = 0; i < jobs.size() && ++steps < kMaxSearchSteps; ++i) {
      const Agent job = jobs[i];
      for (const Claim* wait = job.lease->waits.front();
           wait != nullptr && ++steps < kMaxSearchSteps; wait = ClaimsOfLease::next(wait)) {
        if (wait->agent != job.id) continue;
        if (is_listed.try_emplace({&wait->lock->second, wait->mode}).second) waits.push_back(wait);
      }
      const std::vector<Agent> inner = called_by(job);
      jobs.insert(jobs.end(), inner.begin(), inner.end());
    }
    return waits;
  }

  // A job can't finish before its nested jobs do, so whatever blocks them blocks it (deadlock.h).
  void follow_nested_jobs(const Agent& outer, int index) {
    const std::vector<const Claim*> waits = nested_waits(outer, followed_steps_);
    if (followed_steps_ >= kMaxSearchSteps) out_.truncated = true;
    for (const Claim* wait : waits)
      add_those_in_the_way_of(*wait, {index, add_chain(outer, *wait)});
  }

  // Lists the jobs between `outer` and the nested job's `wait`. Returns a value for Blocker::chain.
  int add_chain(const Agent& outer, const Claim& wait) {
    std::vector<NestedJob> chain;
    for (Agent job = agent_of(wait); job != outer; job = caller_of(job)) {
      if (++nested_jobs_ > kMaxNestedJobs) return -1;
      const Claim* claim = chain.empty() ? &wait : job.lease->holds.front();
      chain.push_back({job.lease->row.id, job.lease->row.owner,
                       claim != nullptr ? std::string(claim->lock->first) : ""});
    }
    out_.chains.emplace_back(chain.rbegin(), chain.rend());
    return static_cast<int>(out_.chains.size()) - 1;
  }

  // The claim's agent may wait elsewhere. The blockers there keep all the others waiting as well.
  void follow(const Entry& entry, int index) {
    const Claim& claim = *entry.claim;
    if (entry.needs_cause) add_those_in_the_way_of(claim, {index});
    if (!claim.agent) return;
    for (const Claim* wait = claim.lease->waits.front(); wait != nullptr && !is_cut_;
         wait = ClaimsOfLease::next(wait)) {
      const bool is_told = !claim.held && wait->lock == claim.lock;
      if (wait->agent == claim.agent && !is_told) add_those_in_the_way_of(*wait, {index});
    }
    follow_nested_jobs(agent_of(claim), index);
  }

  void add_delay(const LockMap::value_type& lock, Parent parent) {
    if (lock.second.lost == nullptr) return;
    uint64_t delay_until_ms = lock.second.delay() == nullptr ? 0 : lock.second.delay()->until_ms;
    forced_.visit_of(lock.first, [&](const base::ForcedHoldRow& hold) {
      if (hold.lease != asking_ || parent.index >= 0) add_forced(hold, parent);
      delay_until_ms = std::max(delay_until_ms, hold.delay_until_ms);
    });
    if (delay_until_ms <= now_ms_) return;
    Blocker* blocker = next(lock.first, Blocker::Kind::kDelay, parent);
    if (blocker != nullptr) blocker->until_cell_ms = delay_until_ms;
  }

  void add_forced(const base::ForcedHoldRow& hold, Parent parent) {
    Blocker* blocker = next(hold.lock, Blocker::Kind::kDelay, parent);
    if (blocker == nullptr) return;
    blocker->lease = hold.lease;
    blocker->token = hold.token;
    blocker->mode = hold.mode;
    blocker->permits = hold.permits;
    blocker->until_cell_ms = hold.until_ms;
    blocker->owner = leases_.find(hold.lease)->row.owner;
  }

  void add(const Entry& entry) {
    const Claim& claim = *entry.claim;
    const auto kind = claim.held ? Blocker::Kind::kHolder : Blocker::Kind::kWaiter;
    Blocker* blocker = next(claim.lock->first, kind, entry.parent);
    if (blocker == nullptr) return;
    blocker->lease = claim.lease->row.id;
    blocker->holder = claim.holder;
    blocker->mode = claim.mode;
    blocker->permits = claim.permits;
    blocker->since_cell_ms = claim.since_cell_ms;
    blocker->owner = claim.lease->row.owner;
    if (claim.held) blocker->token = claim.id;
    if (claim.lease->row.ended != 0) blocker->until_cell_ms = end_of_hold(claim);
    blocker->kept = is_kept(claim);
    if (!claim.held) blocker->position = entry.position;
    if (claim.words != nullptr) blocker->reason = claim.words->reason;
    blocker->seen = std::any_of(seen_.begin(), seen_.end(), [&](const Claim* other) {
      return claim.agent && other->lease == claim.lease && other->agent == claim.agent;
    });
    if (blocker->seen) return;
    seen_.push_back(&claim);
    follow(entry, static_cast<int>(out_.blockers.size()) - 1);
  }

  Blocker* next(std::string_view lock, Blocker::Kind kind, Parent parent) {
    if (out_.blockers.size() >= limit_) {
      out_.truncated = is_cut_ = true;
      return nullptr;
    }
    Blocker& blocker = out_.blockers.emplace_back();
    blocker.parent = parent.index;
    blocker.chain = parent.chain;
    blocker.lock = lock;
    blocker.kind = kind;
    return &blocker;
  }

  const PolicyTable& policies_;
  const ForcedHolds& forced_;
  const LeaseTable& leases_;
  const uint64_t now_ms_;  // cell time
  const size_t limit_;
  base::LeaseId asking_;  // the lease that is explained, if any
  Explanation out_;
  std::vector<const Claim*> seen_;  // at most limit_
  std::deque<Entry> crowd_;
  size_t nested_jobs_ = 0;
  size_t steps_ = 0;
  size_t followed_steps_ = 0;  // a separate budget, so that a chain that was found is also listed
  bool is_cut_ = false;        // the list is full, and a blocker found no room
};

}  // namespace

Explanation LockTable::explain_lock(std::string_view name, size_t limit) const {
  Explainer explainer(state_->policies, state_->claims.forced(), state_->leases,
                      state_->meta.cell_time_ms, limit);
  explainer.add_drain(name, {});
  const LockRef lock = state_->claims.find(name);
  if (lock != state_->claims.end()) explainer.begin_with_lock(*lock);
  return explainer.finish();
}

Explanation LockTable::explain_lease(base::LeaseId id, size_t limit) const {
  Explainer explainer(state_->policies, state_->claims.forced(), state_->leases,
                      state_->meta.cell_time_ms, limit);
  const Lease* lease = std::as_const(state_->leases).find(id);
  if (lease != nullptr) explainer.begin_with_lease(*lease);
  return explainer.finish();
}

}  // namespace holdfast::locks
