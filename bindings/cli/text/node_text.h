// How the cell's nodes are shown to people, by `status` and `members` alike.
#pragma once

#include <functional>
#include <string>

#include "bindings/cli/text/output.h"
#include "holdfast/holdfast.h"

namespace holdfast::cli {

// By how much its clock runs faster than the leader's: "+0.02%"; "-" as long as that isn't known.
std::string clock_text(const NodeStatus& node);

// One of the node's sizes: "12.3M"; "-" if the caller may not see them.
std::string size_text(const NodeStatus& node, uint64_t bytes);

// Each finding with its advice, for below the table.
void print_findings(Output& out, const CellStatus& status);
// A line if this machine's wall clock differs from the cell's, which no node can know. `asked_ms`:
// what it showed before the cell was asked.
void print_own_clock(Output& out, const CellStatus& status, int64_t asked_ms);

// Each cell by itself: mostly there is one.
void print_cells(Output& out, const CellStatus& status,
                 const std::function<void(const CellStatus&)>& print);
// Failure with exit 1 if the nodes that answered belong to more than one cell: whoever believes in
// one has two that grant the same locks. After the results.
void require_one_cell(Output& out, const CellStatus& status);

}  // namespace holdfast::cli
