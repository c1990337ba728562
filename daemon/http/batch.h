// The route that takes acquires and releases of many sessions, with a result for each.
#pragma once

#include <cstddef>

#include "daemon/http/exchange.h"

namespace holdfast::daemon::http {

constexpr size_t kMaxBatchedChanges = 128;
constexpr size_t kMaxBatchBodyBytes = size_t{256} * 1024;
// Once the results have so many bytes, the remaining changes must be retried.
constexpr size_t kMaxBatchResultBytes = size_t{1024} * 1024;

Handler post_batch;

}  // namespace holdfast::daemon::http
