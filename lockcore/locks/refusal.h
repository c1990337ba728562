// The errors with which lock commands are refused: same words on every node, at every replay.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lockcore/base/error.h"
#include "lockcore/base/ids.h"

namespace holdfast::locks {

base::Error invalid(std::string message);
base::Error unsupported(std::string message);
// `limit` is the limit's name as in limits.h, without kMax and in camel case; `value` its value.
base::Error exhausted(std::string_view limit, uint64_t value, std::string message);
base::Error lease_not_found(base::LeaseId lease);
// The same to whoever had it before; but what it holds is held on.
base::Error lease_adopted(base::LeaseId lease);
base::Error token_not_held(const std::string& lock, base::Token token);
// An administrator has set a capacity below what a request asks for.
base::Error too_many_permits(std::string_view lock, uint32_t permits, uint32_t capacity);
base::Error unknown_client(base::ClientId client);
// A late copy of an operation whose client has its answer already.
base::Error already_answered(uint64_t number);
// What an acquire answers whose place in the queue was given up.
base::Error wait_cancelled(std::string_view why);

}  // namespace holdfast::locks
