// Shutting down: the core fails all calls, closes its leases, and unregisters from the cell.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::stopping {

// How long a shutdown waits for the cell's responses.
constexpr base::Duration kShutdownWait = base::Duration::from_ms(1000);

struct OpenSession {
  SessionId id = 0;
  bool may_close = true;  // false: the lease must be left to expire
};

// Fails every pending call. Returns the sessions that are still open.
std::vector<OpenSession> end_calls(CoreState& s, Effects& fx);
// Does nothing unless the core is shutting down.
void step(CoreState& s, Effects& fx);

}  // namespace holdfast::client::stopping
