// The beginning and the end of a lease: opening, closing, detaching, and the loss of a session.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::leasing {

Op& open(CoreState& s, Ref ref, OpenCall call);
void on_opened(CoreState& s, Op& op, const locks::LeaseOpened& lease, Effects& fx);
// If a lease was opened late, its caller gets it after a renewal. Otherwise it is given up.
void on_first_renewal(CoreState& s, Op& op, const RenewResponse& response, base::Instant sent,
                      Effects& fx);
void give_up_opened(CoreState& s, Op& op, Effects& fx);
// These two are for an op with an Opening and a caller. True: the op has got more time.
bool prolong_open(CoreState& s, Op& op);
void give_up_open(CoreState& s, Op& op, Failure why, Effects& fx);
void close(CoreState& s, Ref ref, const LeaseName& name, std::string note, Effects& fx);
void detach(CoreState& s, SessionId id, Effects& fx);
// Does nothing if the session has ended, or if `id` is 0.
void lose(CoreState& s, SessionId id, Failure why, Effects& fx);
// Reports the sessions that are in jeopardy, and suspends or loses those that are past their
// deadline.
void watch_sessions(CoreState& s, Effects& fx);

// A lease with this TTL that nobody renews is surely over then.
inline base::Instant surely_over(const CoreState& s, base::Duration ttl) {
  return s.now + ttl + kCancelGrace;
}

}  // namespace holdfast::client::leasing
