// An op's time is up: what its caller hears, and whether the op goes on without the caller.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::deadlines {

void on_deadline(CoreState& s, Op& op, Effects& fx);

}  // namespace holdfast::client::deadlines
