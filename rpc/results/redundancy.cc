#include "rpc/results/redundancy.h"

#include <algorithm>

#include <fmt/format.h>

#include "lockcore/base/limits.h"
#include "rpc/manual.h"
#include "rpc/results/cell_status.h"

namespace holdfast::rpc {

size_t voters_to_spare(const std::set<uint64_t>& fit, const BrokenLinks& broken, size_t voters) {
  const size_t quorum = voters / 2 + 1;
  // Limit the size, because the search is exponential and the member list comes from the network.
  if (fit.size() <= quorum || fit.size() > base::kMaxCellVoters) return 0;
  const auto without = [&](uint64_t node) {
    std::set<uint64_t> others = fit;
    others.erase(node);
    return voters_to_spare(others, broken, voters);
  };
  for (const auto& [one, other] : broken) {
    if (fit.contains(one) && fit.contains(other)) return std::max(without(one), without(other));
  }
  return fit.size() - quorum;
}

std::optional<Finding> lack_of_redundancy(const std::vector<Member>& members) {
  const auto voters = std::ranges::count_if(members, &Member::voter);
  if (members.size() < 2 || voters >= 3) return std::nullopt;
  const auto learner = std::ranges::find(members, false, &Member::voter);
  return Finding{
      "no_redundancy", severity::kWarning, 0,
      fmt::format("the cell can't survive a node failure: that requires 3 voters, and it has {}",
                  voters),
      learner == members.end()
          ? "Add a third node: see " + manual_page("membership.md") + "."
          : fmt::format(
                "Node {0} is a learner: run `lockctl member promote {0}` to make it a voter.",
                learner->id)};
}

}  // namespace holdfast::rpc
