#include "bindings/cpp/src/api/agents.h"

#include <iterator>
#include <limits>

#include "bindings/cpp/src/process/process.h"

namespace holdfast::detail {

namespace {

constexpr uint64_t kLastAgent = std::numeric_limits<uint64_t>::max();

}  // namespace

Claimant Agents::for_wait(uint64_t owner) const {
  if (owner == 0) return {};  // nobody in particular
  for (auto own = by_owner_.lower_bound({owner, 0}); own != by_owner_.end() && own->first == owner;
       own = by_owner_.upper_bound(*own)) {
    if (is_free_for(own->second, owner)) return {owner, {own->second}};
  }
  return {owner, {is_free_for(owner, owner) ? owner : client::new_agent()}};
}

bool Agents::has_claims(uint64_t owner) const {
  const auto own = by_owner_.lower_bound({owner, 0});
  return own != by_owner_.end() && own->first == owner;
}

bool Agents::is_free_for(uint64_t number, uint64_t owner) const {
  const auto first = by_number_.lower_bound({number, 0});
  const auto end = by_number_.upper_bound({number, kLastAgent});
  return first == end || (first->second == owner && std::prev(end)->second == owner);
}

void Agents::add(const Claimant& claimant) {
  if (!claimant.at_cell) return;
  by_owner_.emplace(claimant.owner, claimant.at_cell.value);
  by_number_.emplace(claimant.at_cell.value, claimant.owner);
}

void Agents::remove(const Claimant& claimant) {
  by_owner_.extract({claimant.owner, claimant.at_cell.value});
  by_number_.extract({claimant.at_cell.value, claimant.owner});
}

}  // namespace holdfast::detail
