// Agents: maps the program's agents to the agent numbers that the cell uses to detect deadlocks.
//
// The cell records a hold under the agent number that acquired it, and rejects a wait that would
// form a cycle of numbers. A grant keeps its number when it is handed over. Its new owner then
// waits under that number, and its former owner under a different one.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <set>

#include "bindings/cpp/src/core/messages.h"
#include "lockcore/base/random.h"

namespace holdfast::client {

// The agent that owns a claim, which is either a hold or a wait.
struct Claimant {
  SessionId session = 0;
  base::AgentId owner;    // the agent's ID in the program
  base::AgentId at_cell;  // the claim's agent number, kept on handover; 0: no particular agent
};

class Agents {
 public:
  explicit Agents(base::Random& random) : random_(random) {}

  // Chooses the agent number for the owner's next wait: one that no other owner uses, and if
  // possible one under which the owner already has a claim.
  Claimant for_wait(SessionId session, base::AgentId owner);
  bool has_claims(SessionId session, base::AgentId owner) const;
  void add(const Claimant& claimant);
  void remove(const Claimant& claimant);
  size_t claims() const { return by_owner_.size(); }

  // Returns a new holder ID for an acquire. `is_of_session` is false under a bare lease.
  base::HolderId next_holder(bool is_of_session);
  // Skips to a random holder ID, so that new IDs don't collide with those of an adopted lease.
  void skip_holders() { last_holder_ = std::max(last_holder_, random_.next() >> 2); }

 private:
  using Key = std::array<uint64_t, 3>;
  bool is_free_for(SessionId session, uint64_t number, uint64_t owner) const;

  base::Random& random_;
  uint64_t last_holder_ = 0;
  // Two indexes of the same claims.
  std::multiset<Key> by_owner_;   // session, owner, number
  std::multiset<Key> by_number_;  // session, number, owner
};

}  // namespace holdfast::client
