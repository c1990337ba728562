// The findings of a node whose release reports none, derived from the texts that it does report.
#pragma once

#include <vector>

#include "rpc/results/cell_status.h"

namespace holdfast::rpc {

std::vector<NodeFinding> findings_of_older_node(const NodeReport& report);

}  // namespace holdfast::rpc
