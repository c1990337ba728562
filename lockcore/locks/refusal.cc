#include "lockcore/locks/refusal.h"

#include <fmt/format.h>

#include "lockcore/base/lease_text.h"

namespace holdfast::locks {

using base::Error;
using base::ErrorCode;

Error invalid(std::string message) {
  return {ErrorCode::kInvalidArgument, std::move(message), {}};
}

Error unsupported(std::string message) {
  return {ErrorCode::kUnsupported, std::move(message), {}};
}

Error exhausted(std::string_view limit, uint64_t value, std::string message) {
  return {ErrorCode::kResourceExhausted,
          std::move(message),
          {{"limit", std::string(limit)}, {"value", std::to_string(value)}}};
}

Error lease_not_found(base::LeaseId lease) {
  std::string id = base::lease_text(lease);
  return {ErrorCode::kLeaseNotFound,
          "lease " + id + " is not there: it expired, was closed or adopted, or never was",
          {{"lease", id}}};
}

Error lease_adopted(base::LeaseId lease) {
  std::string id = base::lease_text(lease);
  return {ErrorCode::kLeaseNotFound,
          "lease " + id + " was adopted by another session",
          {{"lease", id}, {"adopted", "true"}}};
}

Error too_many_permits(std::string_view lock, uint32_t permits, uint32_t capacity) {
  return invalid(fmt::format(
      "{} permits of semaphore \"{}\" are too many: an administrator has set its capacity to {}",
      permits, lock, capacity));
}

Error unknown_client(base::ClientId client) {
  std::string id = std::to_string(client.value);
  return {ErrorCode::kUnknownClient,
          "client " + id + " is not registered: it was idle too long, said goodbye, or never was",
          {{"client", id}}};
}

Error already_answered(uint64_t number) {
  return {ErrorCode::kCancelled,
          "operation " + std::to_string(number) +
              " was answered already, as its client said: this late copy does nothing",
          {}};
}

Error wait_cancelled(std::string_view why) {
  return {ErrorCode::kCancelled, "the acquire was cancelled: " + std::string(why), {}};
}

base::Error token_not_held(const std::string& lock, base::Token token) {
  return {base::ErrorCode::kNotHeld,
          "token " + std::to_string(token.value) + " doesn't hold lock \"" + lock + "\" now",
          {{"lock", lock}}};
}

}  // namespace holdfast::locks
