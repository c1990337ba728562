#include "bindings/cpp/src/core/agents.h"

#include <algorithm>
#include <iterator>
#include <limits>

#include "lockcore/base/assert.h"

namespace holdfast::client {

namespace {

constexpr uint64_t kLastAgent = std::numeric_limits<uint64_t>::max();

}  // namespace

Claimant Agents::for_wait(SessionId session, base::AgentId agent) {
  const uint64_t owner = agent.value;
  if (owner == 0) return {session, {}, {}};
  const auto end = by_owner_.upper_bound({session, owner, kLastAgent});
  for (auto own = by_owner_.lower_bound({session, owner, 0}); own != end;
       own = by_owner_.upper_bound(*own)) {
    const uint64_t number = own->back();
    if (is_free_for(session, number, owner)) return {session, agent, {number}};
  }
  if (is_free_for(session, owner, owner)) return {session, agent, agent};
  return {session, agent, {std::max<uint64_t>(random_.next(), 1)}};
}

bool Agents::has_claims(SessionId session, base::AgentId owner) const {
  return by_owner_.lower_bound({session, owner.value, 0}) !=
         by_owner_.upper_bound({session, owner.value, kLastAgent});
}

bool Agents::is_free_for(SessionId session, uint64_t number, uint64_t owner) const {
  const auto first = by_number_.lower_bound({session, number, 0});
  const auto end = by_number_.upper_bound({session, number, kLastAgent});
  return first == end || (first->back() == owner && std::prev(end)->back() == owner);
}

void Agents::add(const Claimant& claimant) {
  if (!claimant.at_cell) return;
  by_owner_.insert({claimant.session, claimant.owner.value, claimant.at_cell.value});
  by_number_.insert({claimant.session, claimant.at_cell.value, claimant.owner.value});
}

void Agents::remove(const Claimant& claimant) {
  if (!claimant.at_cell) return;
  const auto claim =
      by_owner_.extract({claimant.session, claimant.owner.value, claimant.at_cell.value});
  HF_ASSERT(!claim.empty());
  by_number_.extract({claimant.session, claimant.at_cell.value, claimant.owner.value});
}

// Under a bare lease the ID is random, because other processes' counters could produce the same ID.
base::HolderId Agents::next_holder(bool is_of_session) {
  return {is_of_session ? ++last_holder_ : std::max<uint64_t>(random_.next(), 1)};
}

}  // namespace holdfast::client
