#include "lockcore/locks/agent_graph.h"

#include <deque>

namespace holdfast::locks {
namespace {

// Computes never_served() by simulating the grants. An agent is a thread, task or script that holds
// and waits for locks, and a wait is served when the simulation grants it. All agents start as
// stuck. Once all of an agent's waits are served, it is freed, and counts as releasing its locks.
//
// A cursor walks through one lock's holds and waits, and serves the waiters that it reaches. It
// pauses at a stuck agent's claim that blocks those waiters, and resumes when that agent is freed.
class Unblocking {
 public:
  Unblocking(const std::vector<Agent>& agents, WaitIndex& index) {
    stuck_.reserve(agents.size());
    for (const Agent& agent : agents) {
      stuck_[agent].waits = index.waits_of(agent).size() + called_by(agent).size();
    }
    for (const Agent& agent : agents) free_if_served(agent);
    ByLockAndMode<bool> has_cursor;
    for (const Agent& agent : agents) {
      for (const Claim* wait : index.waits_of(agent)) {
        // Each conversion needs its own cursor, because it isn't blocked by the hold it converts.
        if (wait->converts || has_cursor.try_emplace({&wait->lock->second, wait->mode}).second) {
          add_cursor(*wait);
        }
      }
    }
  }

  Agents run() {
    while (!awake_.empty()) {
      Cursor& cursor = *awake_.back();
      awake_.pop_back();
      while (cursor.at != nullptr && passes(cursor)) {
        const bool is_done = cursor.model->converts && cursor.at == cursor.model;
        cursor.at = is_done ? nullptr : next_claim(*cursor.at);
      }
    }
    Agents stuck;
    for (const auto& [agent, state] : stuck_) stuck.insert(agent);
    return stuck;
  }

 private:
  struct Cursor {
    const Claim* model;  // the conversion to serve, or a waiter of the mode to serve
    const Claim* at;
    const Claim* served = nullptr;  // the last claim that it served
    uint64_t stuck_permits = 0;     // for a semaphore: the permits that stuck agents hold
  };
  struct Stuck {
    size_t waits = 0;  // unserved waits for locks, and for scripts that it called
    // The cursors that are waiting for this agent, and the permits that each gets back from it.
    std::vector<std::pair<Cursor*, uint32_t>> wakes;
  };

  void add_cursor(const Claim& wait) {
    const Lock& lock = wait.lock->second;
    Cursor& cursor = cursors_.emplace_back(Cursor{&wait, first_claim(lock)});
    awake_.push_back(&cursor);
    for (; lock.counts_permits() && cursor.at->held; cursor.at = next_claim(*cursor.at)) {
      const auto holder = stuck_.find(agent_of(*cursor.at));
      if (holder == stuck_.end()) continue;
      cursor.stuck_permits += cursor.at->permits;
      holder->second.wakes.emplace_back(&cursor, cursor.at->permits);
    }
  }

  static bool serves(const Cursor& cursor, const Claim& claim) {
    if (cursor.model->converts) return &claim == cursor.model;
    if (claim.held || claim.converts || claim.mode != cursor.model->mode) return false;
    const Lock& lock = claim.lock->second;
    return !lock.counts_permits() || cursor.stuck_permits + claim.permits <= lock.capacity;
  }

  static bool blocks(const Claim& claim, const Claim& model) {
    if (model.converts) return stands_in_the_way(claim, model);
    return claim.lock->second.counts_permits() ||
           (conflicts_of(model.mode) & set_of(claim.mode)) != 0;
  }

  bool passes(Cursor& cursor) {
    const Claim& claim = *cursor.at;
    const auto agent = stuck_.find(agent_of(claim));
    if (agent == stuck_.end()) return true;
    Stuck& state = agent->second;
    if (cursor.served != &claim && serves(cursor, claim)) {
      cursor.served = &claim;
      --state.waits;
    }
    if (state.waits > 0) {
      if (!blocks(claim, *cursor.model)) return true;
      state.wakes.emplace_back(&cursor, 0);
      return false;
    }
    free_if_served(agent_of(claim));
    return true;
  }

  void free_if_served(const Agent& first) {
    for (auto agent = stuck_.find(first); agent != stuck_.end() && agent->second.waits == 0;) {
      for (const auto& [resting, permits] : agent->second.wakes) {
        resting->stuck_permits -= permits;
        awake_.push_back(resting);
      }
      const Agent caller = caller_of(agent->first);
      stuck_.erase(agent);
      agent = stuck_.find(caller);
      if (agent != stuck_.end()) --agent->second.waits;
    }
  }

  std::unordered_map<Agent, Stuck, HashAgent> stuck_;
  std::deque<Cursor> cursors_;
  std::vector<Cursor*> awake_;
};

}  // namespace

Agent caller_of(const Agent& agent) {
  if (agent.id != base::kScriptAgent || agent.lease->calls == nullptr) return {};
  const Lease* caller = agent.lease->calls->caller;
  return caller == nullptr ? Agent{} : Agent{caller, base::kScriptAgent};
}

std::vector<Agent> called_by(const Agent& agent) {
  std::vector<Agent> called;
  if (agent.id != base::kScriptAgent || agent.lease->calls == nullptr) return called;
  for (const auto& [id, lease] : agent.lease->calls->called) called.push_back({lease, agent.id});
  return called;
}

const std::vector<const Claim*>& WaitIndex::waits_of(const Agent& agent) {
  if (indexed_.insert(agent.lease).second) {
    for (const Claim* c = agent.lease->waits.front(); c != nullptr; c = ClaimsOfLease::next(c)) {
      waits_[agent_of(*c)].push_back(c);
    }
  }
  return waits_[agent];
}

Agents never_served(const std::vector<Agent>& agents, WaitIndex& index) {
  return Unblocking(agents, index).run();
}

}  // namespace holdfast::locks
