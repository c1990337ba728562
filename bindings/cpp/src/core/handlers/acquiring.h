// Acquires and conversions: asking, the grant, and giving up.
//
// The cell may grant a wait at any moment. So the caller hears "not acquired" only after the cell
// has answered a CancelWait, and after a grant that came too late is back (G7).
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::acquiring {

// Both return 0 if they have refused the call.
CallId acquire(CoreState& s, Ref ref, AcquireCall call, Effects& fx);
CallId convert(CoreState& s, Ref ref, ConvertCall call, Effects& fx);
// Sends the first acquire of a session behind its open. acquire() takes it up.
CallId ask_ahead(CoreState& s, Op& open, AcquireCall call);
void cancel_ahead(CoreState& s, Op& first, Effects& fx);
// Cancels that acquire, since nobody has taken it up.
void give_up_first(CoreState& s, Session& session, Effects& fx);
void on_granted(CoreState& s, Op& op, locks::Granted& answer, Effects& fx);
void on_grant_checked(CoreState& s, Op& op, const Response& response, Effects& fx);
void on_error(CoreState& s, Op& op, const base::Error& error, Effects& fx);

// Also ends a read, which needs no word from the cell.
void cancel(CoreState& s, Op& op, Effects& fx);
// Cancels an op that was sent, and isn't given up yet.
void give_up(CoreState& s, Op& op, GivenUp why);
void on_cancel_answer(CoreState& s, Op& cancel, locks::Answer& answer, Effects& fx);
// A release of a late grant is over.
void on_given_back(CoreState& s, Op& op, Effects& fx);

}  // namespace holdfast::client::acquiring
