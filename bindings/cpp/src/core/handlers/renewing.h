// Renewing leases, changing their TTL, and identifying the holds that were released by force.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::renewing {

void renew(CoreState& s, Ref ref, const LeaseName& name, Effects& fx);
void renew_all(CoreState& s, Ref ref, Effects& fx);
void renew_due(CoreState& s, Effects& fx);
// `sent`: when the renewal was sent. The session's new deadline counts from then.
void on_renewed(CoreState& s, Op& op, const RenewResponse& response, base::Instant sent,
                Effects& fx);
// Schedules the next renewal of this op's sessions for `again`.
void on_unanswered(CoreState& s, Op& op, base::Instant again);
void on_checked(CoreState& s, Op& op, const Response& response, Effects& fx);

void set_ttl(CoreState& s, Ref ref, SessionId id, uint64_t ttl_ms, Effects& fx);
void on_ttl_set(CoreState& s, Op& op, Effects& fx);

}  // namespace holdfast::client::renewing
