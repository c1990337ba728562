// POST /v1/renew: renews many sessions in one request, with a result for each.
#pragma once

#include <cstddef>

#include "daemon/http/exchange.h"

namespace holdfast::daemon::http {

constexpr size_t kMaxRenewedSessions = 1'000;
// Once the results reach this size, the remaining sessions need another request.
constexpr size_t kMaxRenewalResultBytes = size_t{4} * 1024 * 1024;

Handler post_renewals;

}  // namespace holdfast::daemon::http
