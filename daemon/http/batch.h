// POST /v1/batch: acquires and releases for many sessions in one request, with a result for each.
#pragma once

#include <cstddef>

#include "daemon/http/exchange.h"

namespace holdfast::daemon::http {

constexpr size_t kMaxBatchedChanges = 128;
constexpr size_t kMaxBatchBodyBytes = size_t{256} * 1024;
// Once the results reach this size, the client must retry the remaining changes.
constexpr size_t kMaxBatchResultBytes = size_t{1024} * 1024;

Handler post_batch;

}  // namespace holdfast::daemon::http
