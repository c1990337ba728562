// The life cycle of a lease: opening, closing, detaching, and the loss of a session.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::leasing {

Op& open(CoreState& s, Ref ref, OpenCall call);
void on_opened(CoreState& s, Op& op, const locks::LeaseOpened& lease, Effects& fx);
// A lease that was slow to open is renewed before its caller gets it. If that renewal fails,
// give_up_opened() closes the lease.
void on_first_renewal(CoreState& s, Op& op, const RenewResponse& response, base::Instant sent,
                      Effects& fx);
void give_up_opened(CoreState& s, Op& op, Effects& fx);
// prolong_open() and give_up_open() require an op with an Opening and a caller. prolong_open()
// returns true if it has extended the op's deadline.
bool prolong_open(CoreState& s, Op& op);
void give_up_open(CoreState& s, Op& op, Failure why, Effects& fx);
void close(CoreState& s, Ref ref, const LeaseName& name, std::string note, Effects& fx);
void detach(CoreState& s, SessionId id, Effects& fx);
// Does nothing if the session has ended, or if `id` is 0.
void lose(CoreState& s, SessionId id, Failure why, Effects& fx);
// Reports the sessions that are in jeopardy, and marks those that are past their deadline as
// suspended or lost.
void watch_sessions(CoreState& s, Effects& fx);

// The time by which a lease with this TTL has certainly expired, if nobody renews it from now on.
inline base::Instant surely_over(const CoreState& s, base::Duration ttl) {
  return s.now + ttl + kCancelGrace;
}

}  // namespace holdfast::client::leasing
