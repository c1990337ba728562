// Shutting down: the core ends all calls, closes its leases, and tells the cell to forget it.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::stopping {

// The core waits this long for the cell's answers.
constexpr base::Duration kShutdownWait = base::Duration::from_ms(1000);

struct OpenSession {
  SessionId id = 0;
  bool may_close = true;  // false: the lease has to end by itself
};

// Returns the sessions that are still to be ended.
std::vector<OpenSession> end_calls(CoreState& s, Effects& fx);
// Does nothing unless the core is shutting down.
void step(CoreState& s, Effects& fx);

}  // namespace holdfast::client::stopping
