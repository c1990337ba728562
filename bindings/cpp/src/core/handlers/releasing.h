// Releasing holds, at the program's request or because their max_hold has expired.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::releasing {

void release(CoreState& s, Ref ref, Hold& hold, base::Instant asked_at, Effects& fx);
// If the hold is being converted, this cancels the conversion, and release_converted() sends the
// release afterwards.
void give_back(CoreState& s, Ref ref, Hold& hold, Effects& fx);
void release_converted(CoreState& s, Effects& fx);
Op& submit(CoreState& s, Ref ref, SessionId session, locks::Release body);
void on_error(CoreState& s, Op& op, const base::Error& error, Effects& fx);

}  // namespace holdfast::client::releasing
