// Derives findings from the status messages of a node whose release doesn't report findings.
#pragma once

#include <vector>

#include "rpc/results/cell_status.h"

namespace holdfast::rpc {

std::vector<NodeFinding> findings_of_older_node(const NodeReport& report);

}  // namespace holdfast::rpc
