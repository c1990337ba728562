// Renewing leases, changing their TTL, and tracing the losses by force that a renewal reveals.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::renewing {

void renew(CoreState& s, Ref ref, const LeaseName& name, Effects& fx);
void renew_all(CoreState& s, Ref ref, Effects& fx);
void renew_due(CoreState& s, Effects& fx);
// `sent`: the instant from which the renewal counts.
void on_renewed(CoreState& s, Op& op, const RenewResponse& response, base::Instant sent,
                Effects& fx);
// The sessions of this renewal are due again at `again`.
void on_unanswered(CoreState& s, Op& op, base::Instant again);
void on_checked(CoreState& s, Op& op, const Response& response, Effects& fx);

void set_ttl(CoreState& s, Ref ref, SessionId id, uint64_t ttl_ms, Effects& fx);
void on_ttl_set(CoreState& s, Op& op, Effects& fx);

}  // namespace holdfast::client::renewing
