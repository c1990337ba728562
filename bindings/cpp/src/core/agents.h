// Agents: under which number the cell knows each agent of a session.
//
// The cell keeps a hold under the number that acquired it, and refuses a wait that would close a
// cycle of numbers. A grant that is handed over takes that number along: its new owner waits under
// it from then on, and its former owner under another one.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <set>

#include "bindings/cpp/src/core/messages.h"
#include "lockcore/base/random.h"

namespace holdfast::client {

// The agent that has a hold or a wait.
struct Claimant {
  SessionId session = 0;
  base::AgentId owner;    // as the program knows the agent
  base::AgentId at_cell;  // never changes; 0: the claim is of no agent in particular
};

class Agents {
 public:
  explicit Agents(base::Random& random) : random_(random) {}

  // The number for the next wait of this owner: one that no other owner has, and if possible one
  // that it holds something under.
  Claimant for_wait(SessionId session, base::AgentId owner);
  bool has_claims(SessionId session, base::AgentId owner) const;
  void add(const Claimant& claimant);
  void remove(const Claimant& claimant);
  size_t claims() const { return by_owner_.size(); }

  // Each acquire names a holder of its own. Session 0: it is under a bare lease.
  base::HolderId next_holder(bool is_of_session);
  // An adopted lease has holders that aren't ours, and new ones must not be taken for them.
  void skip_holders() { last_holder_ = std::max(last_holder_, random_.next() >> 2); }

 private:
  using Key = std::array<uint64_t, 3>;
  bool is_free_for(SessionId session, uint64_t number, uint64_t owner) const;

  base::Random& random_;
  uint64_t last_holder_ = 0;
  // The same claims in both.
  std::multiset<Key> by_owner_;   // session, owner, number
  std::multiset<Key> by_number_;  // session, number, owner
};

}  // namespace holdfast::client
