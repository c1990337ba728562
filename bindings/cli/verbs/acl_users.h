// Predicts who would lose access to a lock under different access rules. lockctl evaluates the
// rules with the cell's own code, on the data that the cell lets it read.
#pragma once

#include <string>
#include <vector>

#include "holdfast/holdfast.h"
#include "lockcore/locks/rule_table.h"

namespace holdfast::cli {

locks::RuleTable table_of(const Rules& rules);
base::Principal principal_of(const Proven& proven);

// Returns a line for each hold, wait or leased key under `prefix` that its owner may not use.
std::vector<std::string> leases_without_use(Cell& cell, const locks::RuleTable& rules,
                                            const std::string& prefix);
// Returns a line for each user that held or awaited a lock in the last 7 days, and may not use it.
std::vector<std::string> recent_users_without_use(Cell& cell, const locks::RuleTable& rules);
// Returns a sentence that says how much of the last 7 days the history covers.
std::string reach_of_history(Cell& cell);

}  // namespace holdfast::cli
