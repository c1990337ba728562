// Handles an op's timeout: which error its caller gets, and whether the op continues without it.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::deadlines {

void on_deadline(CoreState& s, Op& op, Effects& fx);

}  // namespace holdfast::client::deadlines
