// The message of an error as users see it.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

#include "lockcore/base/error.h"

namespace holdfast::base {

// Adds the limit's name and number to a refusal that lacks the number. The state machine can't add
// them: it stores its answers, which must be the same bytes in every release (M1).
inline std::string error_text(const Error& error) {
  if (error.code != ErrorCode::kResourceExhausted) return error.message;
  const auto detail = [&error](std::string_view name) {
    const auto found =
        std::ranges::find_if(error.detail, [name](const auto& each) { return each.first == name; });
    return found == error.detail.end() ? std::string() : found->second;
  };
  const std::string number = detail("value");
  if (number.empty() || error.message.find(" " + number + " ") != std::string::npos) {
    return error.message;
  }
  return error.message + " (the limit " + detail("limit") + " is " + number + ")";
}

}  // namespace holdfast::base
