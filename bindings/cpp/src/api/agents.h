// Agents: under which number the cell knows each agent of a session.
//
// The cell keeps a hold under the number that acquired it, and refuses a wait that would close a
// cycle of numbers. A grant that is handed over takes that number along: its new owner waits under
// it from then on, and its former owner under another one.
#pragma once

#include <cstdint>
#include <set>
#include <utility>

#include "lockcore/base/ids.h"

namespace holdfast::detail {

// Of a hold or a wait.
struct Claimant {
  uint64_t owner = 0;     // Agent::id
  base::AgentId at_cell;  // never changes
};

class Agents {
 public:
  // The number for the next wait of this owner: one that no other owner has, and if possible one
  // that it holds something under.
  Claimant for_wait(uint64_t owner) const;
  bool has_claims(uint64_t owner) const;
  void add(const Claimant& claimant);
  void remove(const Claimant& claimant);

 private:
  bool is_free_for(uint64_t number, uint64_t owner) const;

  // The same claims in both.
  std::multiset<std::pair<uint64_t, uint64_t>> by_owner_;   // owner, number
  std::multiset<std::pair<uint64_t, uint64_t>> by_number_;  // number, owner
};

}  // namespace holdfast::detail
