// The message of an error as users see it.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

#include "lockcore/base/error.h"

namespace holdfast::base {

// The value of the error's first detail with this name, or an empty string.
inline std::string error_detail(const Error& error, std::string_view name) {
  const auto found =
      std::ranges::find_if(error.detail, [name](const auto& each) { return each.first == name; });
  return found == error.detail.end() ? std::string() : found->second;
}

// The error message for an expired client certificate. It must never change: the state machine
// stores it, and error_text() matches it to tell it from the message for an expired CA, which has
// the same code and details.
inline std::string stored_expiry_refusal(const std::string& who) {
  return "the certificate of " + who +
         " has expired: it can still renew and release; make a new one with `lockctl cert client`";
}

// Clarifies an error's message, for example by adding the limit's name and value. The state machine
// can't do that: it stores its responses, which must be identical in every release (M1).
inline std::string error_text(const Error& error) {
  if (error.code == ErrorCode::kUnauthenticated) {
    const std::string who = error_detail(error, "who");
    if (error.message != stored_expiry_refusal(who)) return error.message;
    return "the certificate of " + who +
           " has expired, so this client can only keep and release the locks that it "
           "holds; issue a new certificate with `lockctl cert client`";
  }
  if (error.code != ErrorCode::kResourceExhausted) return error.message;
  const std::string number = error_detail(error, "value");
  if (number.empty() || error.message.find(" " + number + " ") != std::string::npos) {
    return error.message;
  }
  return error.message + " (the limit " + error_detail(error, "limit") + " is " + number + ")";
}

}  // namespace holdfast::base
