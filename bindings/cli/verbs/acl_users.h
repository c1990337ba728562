// Who would lose the use of a lock under other rules. lockctl works this out with the cell's own
// code, from what the cell shows.
#pragma once

#include <string>
#include <vector>

#include "holdfast/holdfast.h"
#include "lockcore/locks/rule_table.h"

namespace holdfast::cli {

locks::RuleTable table_of(const Rules& rules);
base::Principal principal_of(const Proven& proven);

// A line for each lease that holds or waits for a lock under `prefix` which its name may not use.
std::vector<std::string> leases_without_use(Cell& cell, const locks::RuleTable& rules,
                                            const std::string& prefix);
// A line for each name that took or waited for a lock in the last seven days, and may not use it.
std::vector<std::string> recent_users_without_use(Cell& cell, const locks::RuleTable& rules);
// A sentence that says how much of those days the history still has.
std::string reach_of_history(Cell& cell);

}  // namespace holdfast::cli
