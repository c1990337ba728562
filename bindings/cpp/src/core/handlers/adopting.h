// Adopting a lease: creating a session for a live lease that belonged to another client.
//
// The former owner may rely on the lease until the deadline of its last renewal, and learns of the
// adoption only at its next renewal. So an adoption has four steps:
//   1. Take over the lease. From then on, the former owner's renewals fail.
//   2. Ask the leader for the lease's remaining time, which bounds the former owner's deadline.
//   3. Renew the lease, and keep renewing it as a session.
//   4. Return the session to the caller once that remaining time has passed (G4).
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::adopting {

void adopt(CoreState& s, Ref ref, AdoptCall call, Effects& fx);
void on_adopted(CoreState& s, Op& op, const locks::LeaseOpened& lease, Effects& fx);
void on_time_left(CoreState& s, Op& op, base::Duration left, Effects& fx);
void on_renewed(CoreState& s, Op& op, base::Instant sent, Effects& fx);
void on_usable(CoreState& s, Op& op, Effects& fx);

}  // namespace holdfast::client::adopting
