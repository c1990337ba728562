// What a node knows of its cell when the majority is lost for good: all that it can go on from
// alone (--force-new-cell).
#pragma once

#include <string>
#include <variant>

#include "lockcore/base/log_row.h"
#include "lockcore/base/state_rows.h"
#include "lockcore/locks/lock_table.h"

namespace holdfast::node {

struct LastState {
  base::Config cell;            // who belonged to it, and which level it used
  base::MetaRow meta;           // of the state, with all that was accepted
  base::Slot last_slot;         // nothing of the old log is above it
  base::StateWrite unrecorded;  // what state.db doesn't have yet; without a slot: nothing
};

// Applies to `table`, which is as recorded, what this node accepted behind that. A text: why this
// build, which knows `level`, can't.
std::variant<LastState, std::string> last_state_of(const base::RecoveredLog& log,
                                                   base::FeatureLevel level,
                                                   locks::LockTable& table);

}  // namespace holdfast::node
