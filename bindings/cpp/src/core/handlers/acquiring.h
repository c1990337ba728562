// Acquires and conversions: sending the request, handling the grant, and cancelling.
//
// The cell may grant a wait at any moment. So a wait that times out after it was sent returns
// NotAcquired only once the cell has responded to a CancelWait and any late grant is released (G7).
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::acquiring {

// acquire() and convert() return the op's ID, or 0 if they have rejected the call.
CallId acquire(CoreState& s, Ref ref, AcquireCall call, Effects& fx);
CallId convert(CoreState& s, Ref ref, ConvertCall call, Effects& fx);
// Pipelines a session's first acquire with its open. A later acquire() call takes over the op.
CallId ask_ahead(CoreState& s, Op& open, AcquireCall call);
void cancel_ahead(CoreState& s, Op& first, Effects& fx);
// Cancels the session's pipelined acquire, which no acquire() call has taken over.
void give_up_first(CoreState& s, Session& session, Effects& fx);
void on_granted(CoreState& s, Op& op, locks::Granted& answer, Effects& fx);
void on_grant_checked(CoreState& s, Op& op, const Response& response, Effects& fx);
void on_error(CoreState& s, Op& op, const base::Error& error, Effects& fx);

// Cancels an acquire, a conversion or a read. A read completes at once, without asking the cell.
void cancel(CoreState& s, Op& op, Effects& fx);
// Submits a CancelWait for an op that has been sent and is not already being cancelled.
void give_up(CoreState& s, Op& op, GivenUp why);
void on_cancel_answer(CoreState& s, Op& cancel, locks::Answer& answer, Effects& fx);
// Handles the completed release of a grant that arrived after its acquire was cancelled.
void on_given_back(CoreState& s, Op& op, Effects& fx);

}  // namespace holdfast::client::acquiring
