// What the searches for deadlocks share (deadlock.h): agents, their waits, and which of them can
// never be served.
#pragma once

#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "lockcore/locks/wait_queue.h"

namespace holdfast::locks {

struct Agent {
  const Lease* lease = nullptr;
  base::AgentId id;
  bool operator==(const Agent&) const = default;
};
// Looked into, never iterated: addresses differ from node to node, and the answer must not.
struct HashAgent {
  size_t operator()(const Agent& agent) const noexcept {
    const uint64_t mixed = (reinterpret_cast<uintptr_t>(agent.lease) >> 4) * 0x9E3779B97F4A7C15ULL ^
                           agent.id.value * 0xC2B2AE3D27D4EB4FULL;
    return static_cast<size_t>(mixed ^ (mixed >> 31));
  }
};
using Agents = std::unordered_set<Agent, HashAgent>;

inline Agent agent_of(const Claim& claim) {
  return {claim.lease, claim.agent};
}

// The script that waits for this one to end. Its id is 0 if there is none.
Agent caller_of(const Agent& agent);
// The scripts that this one waits for.
std::vector<Agent> called_by(const Agent& agent);

// How far a lock was looked through for one mode.
struct LockAndMode {
  const Lock* lock;
  base::Mode mode;
  bool operator==(const LockAndMode&) const = default;
};
struct HashLockAndMode {
  size_t operator()(const LockAndMode& key) const noexcept {
    return (reinterpret_cast<uintptr_t>(key.lock) >> 4) * 8 + static_cast<size_t>(key.mode);
  }
};
template <class Value>
using ByLockAndMode = std::unordered_map<LockAndMode, Value, HashLockAndMode>;

// The waits of each agent. A lease's are sorted once, however many of its agents are asked for.
class WaitIndex {
 public:
  const std::vector<const Claim*>& waits_of(const Agent& agent);

 private:
  std::unordered_set<const Lease*> indexed_;
  std::unordered_map<Agent, std::vector<const Claim*>, HashAgent> waits_;
};

// Those of `agents` that will never be served, even if each agent that is served gives back all it
// has. `agents` includes all that they wait for. Linear in the claims on the locks they wait for.
Agents never_served(const std::vector<Agent>& agents, WaitIndex& index);

}  // namespace holdfast::locks
