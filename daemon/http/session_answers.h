// Converts the result of a session call into an HTTP response.
#pragma once

#include <cstdint>

#include "daemon/http/changes.h"
#include "daemon/http/outcome.h"
#include "daemon/services/session_calls.h"
#include "lockcore/base/limits.h"
#include "rpc/loop/boottime.h"

namespace holdfast::daemon::http {

// G4: how long a client may rely on a renewal. This is less than the TTL, because the client's
// monotonic clock may drift, and NTP may slew it.
constexpr uint64_t valid_for_ms(uint64_t ttl_ms) {
  return ttl_ms * (1000 - 2 * base::kDriftPerMille - rpc::kMaxSlewPerMille) / 1000;
}

// The call must have a result. `seq` is that of its change, if it has one.
Answer session_answer(const SessionId& session, uint64_t seq, const SessionCall& call);
// Writes the JSON fields for how long the session is valid, and for its holds.
void write_renewal(rpc::JsonWriter& out, const SessionId& session, const LeaseHolds& lease);

// The result of a change for which the batch's response has no space.
base::Error left_out_of_batch();
// A7: the error that replaces unknownClient when the caller doesn't own the session's client.
base::Error of_another_name();
base::Error unfitting_answer();

}  // namespace holdfast::daemon::http
