// Giving holds back, because the program says so or because their max_hold is over.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::releasing {

void release(CoreState& s, Ref ref, Hold& hold, base::Instant asked_at, Effects& fx);
// If the hold is being converted, this cancels the conversion. release_converted() goes on then.
void give_back(CoreState& s, Ref ref, Hold& hold, Effects& fx);
void release_converted(CoreState& s, Effects& fx);
Op& submit(CoreState& s, Ref ref, SessionId session, locks::Release body);
void on_error(CoreState& s, Op& op, const base::Error& error, Effects& fx);

}  // namespace holdfast::client::releasing
