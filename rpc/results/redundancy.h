// How many voters a cell can lose. The leader's gauge and the merged status both count with this.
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

// The size of the largest group of `fit` voters without a broken link among them, less a quorum.
size_t voters_to_spare(const std::set<uint64_t>& fit, const BrokenLinks& broken, size_t voters);

// The finding of a cell that has several members, and too few voters to survive a failure.
std::optional<Finding> lack_of_redundancy(const std::vector<Member>& members);

}  // namespace holdfast::rpc
