// How many more voters a cell can lose.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "rpc/results/results.h"

namespace holdfast::rpc {

using BrokenLinks = std::set<std::pair<uint64_t, uint64_t>>;

// Finds the largest group of healthy (`fit`) voters that can all reach each other, and returns by
// how many voters it exceeds a quorum.
size_t voters_to_spare(const std::set<uint64_t>& fit, const BrokenLinks& broken, size_t voters);

// Returns a finding if the cell has several members, but too few voters to survive a failure.
std::optional<Finding> lack_of_redundancy(const std::vector<Member>& members);

}  // namespace holdfast::rpc
