#include "lockcore/locks/deadlock.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include "lockcore/base/lease_text.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/agent_graph.h"

namespace holdfast::locks {
namespace {

// Who is waited for by an agent, who those wait for, and so on.
class Forwards {
 public:
  // `only`: agents that are looked at; null: all. Without an `index` it looks through all waits
  // of an agent's lease.
  explicit Forwards(const Agent& root, const Agents* only = nullptr, WaitIndex* index = nullptr)
      : root_(root), only_(only), index_(index) {
    scans_.push_back({root, root.lease->waits.front()});
  }

  // Looks at one claim. False: there is nothing left to see.
  bool step() {
    if (!walks_.empty()) {
      Walk& walk = walks_.front();
      const Claim* claim = walk.at;
      if (claim == nullptr || claim == walk.waiter) {
        walks_.pop_front();
        return true;
      }
      walk.at = next_claim(*claim);
      if (stands_in_the_way(*claim, *walk.waiter)) {
        reach(agent_of(*claim), claim, agent_of(*walk.waiter));
      }
      return true;
    }
    if (scans_.empty()) return false;
    Scan& scan = scans_.front();
    const Claim* wait = scan.at;
    if (index_ != nullptr) {
      for (const Claim* each : index_->waits_of(scan.agent)) begin_walk(*each);
    }
    if (wait == nullptr || index_ != nullptr) {
      const Agent agent = scan.agent;
      scans_.pop_front();
      for (const Agent& called : called_by(agent)) reach(called, nullptr, agent);
      return true;
    }
    scan.at = ClaimsOfLease::next(wait);
    if (wait->agent == scan.agent.id) begin_walk(*wait);
    return true;
  }

  // Once back at the agent: what stands in its way, one behind the other.
  const std::vector<const Claim*>& cycle() const { return cycle_; }
  // In the order in which they were reached, without the first one.
  const std::vector<Agent>& reached() const { return reached_; }

 private:
  struct Walk {
    const Claim* waiter;
    const Claim* at;
  };
  struct Scan {
    Agent agent;
    const Claim* at;
  };
  struct Reached {
    const Claim* by;  // the claim through which it was reached; null: `from` called it
    Agent from;
  };

  void begin_walk(const Claim& waiter) {
    const Lock& lock = waiter.lock->second;
    const Claim* at = first_claim(lock);
    // Of two that want the same the later one has all in its way that the earlier one has: a long
    // queue is walked once, however many of those in it are reached. Not so conversions, of which
    // each has another hold that isn't in its way; they are few.
    if (!waiter.converts) {
      const auto [walked, is_new] = walked_.try_emplace({&lock, waiter.mode}, &waiter);
      if (!is_new) {
        if (waiter.id <= walked->second->id) return;
        at = std::exchange(walked->second, &waiter);
      }
    }
    walks_.push_back({&waiter, at});
  }

  void reach(const Agent& agent, const Claim* by, const Agent& from) {
    if (!agent.id || (only_ != nullptr && !only_->contains(agent))) return;
    if (agent == root_) {
      if (cycle_.empty()) trace_back(by, from);
      return;
    }
    if (!parents_.try_emplace(agent, Reached{by, from}).second) return;
    reached_.push_back(agent);
    scans_.push_back({agent, agent.lease->waits.front()});
  }

  void trace_back(const Claim* last, Agent from) {
    cycle_.push_back(last);
    while (from != root_) {
      const Reached& reached = parents_.at(from);
      cycle_.push_back(reached.by);
      from = reached.from;
    }
    std::erase(cycle_, nullptr);
    std::reverse(cycle_.begin(), cycle_.end());
  }

  const Agent root_;
  const Agents* only_;
  WaitIndex* index_;
  std::deque<Walk> walks_;
  std::deque<Scan> scans_;
  ByLockAndMode<const Claim*> walked_;  // up to this waiter
  std::unordered_map<Agent, Reached, HashAgent> parents_;
  std::vector<Agent> reached_;
  std::vector<const Claim*> cycle_;
};

// Who waits for an agent, who waits for those, and so on.
class Backwards {
 public:
  explicit Backwards(const Agent& root) : root_(root) {
    begin_scan(root);
    reach(caller_of(root), nullptr);
  }

  // Looks at one claim. False: there is nothing left to see.
  bool step() {
    if (!scans_.empty()) {
      Scan& scan = scans_.front();
      const Claim* claim = scan.at;
      if (claim == nullptr) {
        scans_.pop_front();
        return true;
      }
      scan.at = ClaimsOfLease::next(claim);
      if (scan.at == nullptr && claim->held) scan.at = scan.agent.lease->waits.front();
      if (claim->agent == scan.agent.id) begin_walks(*claim);
      return true;
    }
    if (walks_.empty()) return false;
    Walk& walk = walks_.front();
    const Claim* waiter = walk.at;
    if (waiter == nullptr || waiter == walk.end) {
      walks_.pop_front();
      return true;
    }
    walk.at = ClaimsOfLock::next(waiter);
    if (stands_in_the_way(*walk.blocker, *waiter)) reach(agent_of(*waiter), walk.blocker);
    return true;
  }

  const std::vector<const Claim*>& cycle() const { return cycle_; }

 private:
  struct Scan {
    Agent agent;
    const Claim* at;
  };
  struct Walk {
    const Claim* blocker;
    const Claim* at;
    const Claim* end;
  };

  void begin_scan(const Agent& agent) {
    const Claim* hold = agent.lease->holds.front();
    scans_.push_back({agent, hold != nullptr ? hold : agent.lease->waits.front()});
  }

  // Through those whom `claim` may stand in the way of.
  void begin_walks(const Claim& claim) {
    const Lock& lock = claim.lock->second;
    if (lock.queue == nullptr) return;
    const bool before_waiters = claim.held || claim.converts;
    // Conversions are few, and each has another hold that isn't in its way.
    if (before_waiters) walks_.push_back({&claim, lock.queue->conversions.front(), nullptr});
    const Claim* from = before_waiters ? lock.queue->waiters.front() : ClaimsOfLock::next(&claim);
    if (from == nullptr) return;
    // Of two that have the same mode the earlier one is in the way of all that the later one is.
    const auto [walked, is_new] = walked_.try_emplace({&lock, claim.mode}, from);
    if (is_new) {
      walks_.push_back({&claim, from, nullptr});
    } else if (from->id < walked->second->id) {
      walks_.push_back({&claim, from, std::exchange(walked->second, from)});
    }
  }

  // The agent waits for `blocker`, and so do its callers. Null: they wait for the root itself.
  void reach(Agent agent, const Claim* blocker) {
    for (; agent.id; agent = caller_of(agent)) {
      if (agent == root_) {
        if (cycle_.empty()) trace_back(blocker);
        return;
      }
      if (!waits_for_.try_emplace(agent, blocker).second) return;
      begin_scan(agent);
    }
  }

  void trace_back(const Claim* claim) {
    while (claim != nullptr) {
      cycle_.push_back(claim);
      const Agent agent = agent_of(*claim);
      claim = agent == root_ ? nullptr : waits_for_.at(agent);
    }
  }

  const Agent root_;
  std::deque<Scan> scans_;
  std::deque<Walk> walks_;
  ByLockAndMode<const Claim*> walked_;  // from this waiter on
  std::unordered_map<Agent, const Claim*, HashAgent> waits_for_;
  std::vector<const Claim*> cycle_;
};

// -- semaphores -----------------------------------------------------------------------------------

// never_served() as cells below feature level 3 work it out. Where it gives up is part of what all
// their nodes must agree on, step for step.
class Reduction {
 public:
  explicit Reduction(const Agent& root) {
    Forwards forwards(root);
    while (forwards.step()) {
      if (!spend()) return;
    }
    agents_ = forwards.reached();
    agents_.push_back(root);
    stuck_.insert(agents_.begin(), agents_.end());
    while (!gave_up() && free_some()) {
    }
  }

  bool gave_up() const { return steps_ > base::kMaxReductionSteps; }
  const Agents& stuck() const { return stuck_; }

 private:
  bool spend() { return ++steps_ <= base::kMaxReductionSteps; }

  // The later ones were reached through the earlier ones, so they mostly go first.
  bool free_some() {
    const size_t before = stuck_.size();
    for (auto agent = agents_.rbegin(); agent != agents_.rend(); ++agent) {
      if (stuck_.contains(*agent) && is_served(*agent)) stuck_.erase(*agent);
    }
    return stuck_.size() < before;
  }

  bool is_served(const Agent& agent) {
    for (const Claim* wait = agent.lease->waits.front(); wait != nullptr && spend();
         wait = ClaimsOfLease::next(wait)) {
      if (wait->agent == agent.id && !is_served(*wait)) return false;
    }
    return !gave_up();
  }

  bool is_served(const Claim& waiter) {
    const Lock& lock = waiter.lock->second;
    uint64_t stuck_permits = 0;
    for (const Claim* c = first_claim(lock); c != nullptr && c != &waiter && spend();
         c = next_claim(*c)) {
      if (!stuck_.contains(agent_of(*c)) || !stands_in_the_way(*c, waiter)) continue;
      if (!lock.counts_permits() || !c->held) return false;
      stuck_permits += c->permits;
    }
    return !lock.counts_permits() || stuck_permits + waiter.permits <= lock.capacity;
  }

  std::vector<Agent> agents_;
  Agents stuck_;
  uint64_t steps_ = 0;
};

std::vector<const Claim*> cycle_among(const Agent& root, const Agents& agents, WaitIndex& index) {
  if (!agents.contains(root)) return {};
  Forwards forwards(root, &agents, &index);
  while (forwards.cycle().empty() && forwards.step()) {
  }
  return forwards.cycle();
}

// nullopt: so many steps didn't tell.
std::optional<std::vector<const Claim*>> possible_cycle(const Agent& root, uint64_t steps) {
  Forwards forwards(root);
  Backwards backwards(root);
  for (; steps > 0; --steps) {
    if (!forwards.step() || !forwards.cycle().empty()) return forwards.cycle();
    if (!backwards.step() || !backwards.cycle().empty()) return backwards.cycle();
  }
  return std::nullopt;
}

std::vector<const Claim*> certain_cycle(const Agent& root, WaitIndex& index) {
  Forwards forwards(root, nullptr, &index);
  while (forwards.step()) {
  }
  if (forwards.cycle().empty()) return {};
  std::vector<Agent> agents = forwards.reached();
  agents.push_back(root);
  return cycle_among(root, never_served(agents, index), index);
}

}  // namespace

std::vector<const Claim*> find_cycle(const Claim& waiter, base::FeatureLevel level) {
  const Agent root = agent_of(waiter);
  if (!root.id) return {};
  const bool is_linear = level >= base::kBoundedWorkLevel;
  const auto cycle = possible_cycle(root, is_linear ? base::kMaxQuickSearchSteps : UINT64_MAX);
  const auto counts_permits = [](const Claim* claim) {
    return claim->lock->second.counts_permits();
  };
  if (cycle && std::ranges::none_of(*cycle, counts_permits)) return *cycle;
  WaitIndex index;
  if (is_linear) return certain_cycle(root, index);
  const Reduction reduction(root);
  if (reduction.gave_up()) return {};
  return cycle_among(root, reduction.stuck(), index);
}

// -- conversions ----------------------------------------------------------------------------------

namespace {

constexpr size_t kNotReached = ~size_t{0};

// A hold that waits for another mode.
struct Upgrade {
  const Claim* hold;
  base::Mode wanted;
  size_t reached_by = kNotReached;  // this one of the queue waits for it
};

// In the order of their queue.
std::vector<Upgrade> upgrades_of(const Lock& lock) {
  std::vector<Upgrade> upgrades;
  if (lock.queue == nullptr) return upgrades;
  for (const Claim* c = lock.queue->conversions.front(); c != nullptr; c = ClaimsOfLock::next(c)) {
    upgrades.push_back({c->partner, c->mode});
  }
  return upgrades;
}

}  // namespace

std::vector<const Claim*> find_cycle(const Claim& hold, base::Mode wanted) {
  std::vector<Upgrade> queue = upgrades_of(hold.lock->second);
  const auto waits_for_us = [&hold](const Upgrade& upgrade) {
    return (conflicts_of(upgrade.wanted) & set_of(hold.mode)) != 0;
  };
  if (std::ranges::none_of(queue, waits_for_us)) return {};
  const size_t own = queue.size();
  queue.push_back({&hold, wanted, own});
  std::vector<size_t> reached{own};
  for (size_t i = 0; i < reached.size(); ++i) {
    const size_t at = reached[i];
    if (at != own && waits_for_us(queue[at])) {
      std::vector<const Claim*> cycle{&hold};
      for (size_t step = at; step != own; step = queue[step].reached_by) {
        cycle.insert(cycle.begin(), queue[step].hold);
      }
      return cycle;
    }
    for (size_t other = 0; other < own; ++other) {
      ModeSet in_the_way = set_of(queue[other].hold->mode);
      if (other < at) in_the_way |= set_of(queue[other].wanted);
      if (queue[other].reached_by != kNotReached || other == at) continue;
      if ((conflicts_of(queue[at].wanted) & in_the_way) == 0) continue;
      queue[other].reached_by = at;
      reached.push_back(other);
    }
  }
  return {};
}

// -- telling it -----------------------------------------------------------------------------------

namespace {

std::string owner_text(const base::Owner& owner) {
  if (owner.program.empty()) return "";
  return owner.program + ", pid " + std::to_string(owner.pid) + " on " + owner.host;
}

std::string step_text(const Claim& claim) {
  const std::string owner = owner_text(*claim.lease->row.owner);
  std::string text =
      "lock \"" + claim.lock->first + "\", which lease " + base::lease_text(claim.lease->row.id);
  if (!owner.empty()) text += " (" + owner + ")";
  return text + (claim.held ? " holds with token " + std::to_string(claim.id.value)
                            : " waits for ahead of it");
}

base::Error would_wait_for_itself(const Claim& own) {
  std::string message = "whoever asks for lock \"" + own.lock->first + "\" ";
  message += own.held ? "holds it already" : "waits for it already";
  message += ", under lease " + base::lease_text(own.lease->row.id);
  if (own.held) message += " with token " + std::to_string(own.id.value);
  return {base::ErrorCode::kDeadlock, message + ", and would wait for itself", {}};
}

}  // namespace

base::Error deadlock(const std::vector<const Claim*>& cycle, const Lease& asking,
                     const Rights& rights) {
  const bool ends_at_caller = cycle.back()->lease != &asking;
  const bool is_own = cycle.size() == 1 && !ends_at_caller;
  base::Error error;
  if (is_own) {
    error = would_wait_for_itself(*cycle.front());
  } else {
    error.code = base::ErrorCode::kDeadlock;
    error.message = "the wait would never end";
  }
  for (size_t i = 0; i < std::min(cycle.size(), base::kMaxCycleSteps); ++i) {
    const Claim& claim = *cycle[i];
    const bool is_readable = rights.may_read(claim.lock->first);
    if (!is_own) {
      error.message += i == 0 ? ": it would wait for " : "; who waits for ";
      error.message += is_readable ? step_text(claim) : "a lock that the caller may not read";
    }
    if (!is_readable) {
      error.detail.insert(error.detail.end(),
                          {{"lock", ""}, {"lease", ""}, {"token", "0"}, {"owner", ""}});
      continue;
    }
    error.detail.emplace_back("lock", claim.lock->first);
    error.detail.emplace_back("lease", base::lease_text(claim.lease->row.id));
    error.detail.emplace_back("token", std::to_string(claim.held ? claim.id.value : 0));
    error.detail.emplace_back("owner", owner_text(*claim.lease->row.owner));
  }
  if (cycle.size() > base::kMaxCycleSteps) {
    error.message +=
        "; and " + std::to_string(cycle.size() - base::kMaxCycleSteps) + " more in between";
  } else if (!is_own) {
    error.message += ends_at_caller ? ": that job started the one that asks, and waits for its end"
                                    : ": that is who asks";
  }
  return error;
}

}  // namespace holdfast::locks
