// Failures as callers know them, from errors as the cell says them.
#include "bindings/cpp/src/core/messages.h"

#include <charconv>

#include "lockcore/base/error.h"
#include "lockcore/base/error_text.h"

namespace holdfast::client {

HF_DEFINE_VALUE(Request);
HF_DEFINE_VALUE(Response);
HF_DEFINE_VALUE(Outcome);

Failure to_failure(const base::Error& error) {
  using base::ErrorCode;
  Code code = Code::internal;
  switch (error.code) {
    case ErrorCode::kInternal: code = Code::internal; break;
    case ErrorCode::kInvalidArgument: code = Code::invalid_argument; break;
    case ErrorCode::kLeaseNotFound: code = Code::lease_not_found; break;
    case ErrorCode::kNotHeld: code = Code::not_held; break;
    case ErrorCode::kWouldBlock: code = Code::would_block; break;
    case ErrorCode::kTimeout: code = Code::timeout; break;
    case ErrorCode::kCancelled: code = Code::cancelled; break;
    case ErrorCode::kDeadlock: code = Code::deadlock; break;
    case ErrorCode::kLockDelay: code = Code::lock_delay; break;
    case ErrorCode::kConflict: code = Code::conflict; break;
    case ErrorCode::kCompacted: code = Code::compacted; break;
    case ErrorCode::kNotLeader: code = Code::not_leader; break;
    case ErrorCode::kUnavailable: code = Code::unavailable; break;
    case ErrorCode::kResourceExhausted: code = Code::resource_exhausted; break;
    case ErrorCode::kPermissionDenied: code = Code::permission_denied; break;
    case ErrorCode::kUnauthenticated: code = Code::unauthenticated; break;
    case ErrorCode::kUnsupported: code = Code::unsupported; break;
    case ErrorCode::kUnknownClient: code = Code::unavailable; break;  // G7: never shown
  }
  return {code, base::error_text(error), error.detail};
}

Failure lock_lost(const std::string& lock, std::string_view cause) {
  return {Code::lock_lost, with_cause("lost lock '" + lock + "'", cause)};
}

Failure cell_closed() {
  return {Code::cancelled, "the connection to the cell was closed", {{"connection", "closed"}}};
}

std::string with_cause(std::string text, std::string_view cause) {
  if (!cause.empty()) text.append(": ").append(cause);
  return text;
}

std::string with_address(const std::string& address, const std::string& error) {
  return error.starts_with(address) ? error : address + ": " + error;
}

std::optional<std::string> detail_of(const base::Error& error, std::string_view name) {
  for (const auto& [key, value] : error.detail) {
    if (key == name) return value;
  }
  return std::nullopt;
}

std::optional<uint64_t> number_in(const base::Error& error, std::string_view name) {
  const std::string text = detail_of(error, name).value_or("");
  uint64_t number = 0;
  const auto [end, failure] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (failure != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return number;
}

}  // namespace holdfast::client
