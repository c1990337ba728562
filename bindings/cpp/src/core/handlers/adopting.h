// Adopting a lease: a session for a living lease that another client had.
//
// The former owner may believe in the lease as long as its last renewal allows, and learns only at
// the next renewal that the lease is gone. So an adoption has four steps:
//   1. Take the lease over. That ends the renewals of the former owner.
//   2. Ask the leader how long the lease has left. That time bounds the former belief.
//   3. Renew the lease, and go on renewing it as a session.
//   4. Hand the session to the caller when that time is over (G4).
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::adopting {

void adopt(CoreState& s, Ref ref, AdoptCall call, Effects& fx);
void on_adopted(CoreState& s, Op& op, const locks::LeaseOpened& lease, Effects& fx);
void on_time_left(CoreState& s, Op& op, base::Duration left, Effects& fx);
void on_renewed(CoreState& s, Op& op, base::Instant sent, Effects& fx);
void on_usable(CoreState& s, Op& op, Effects& fx);

}  // namespace holdfast::client::adopting
