// Handles a node's response: a result, a transient or final error, or an unknown outcome.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::responses {

void on_response(CoreState& s, Op& op, Response& response, Effects& fx);

}  // namespace holdfast::client::responses
