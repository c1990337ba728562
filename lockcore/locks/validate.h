// Checks of single fields that need no state. Each returns the error for the client, or nothing.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "lockcore/base/ballot.h"
#include "lockcore/base/error.h"
#include "lockcore/base/state_rows.h"

namespace holdfast::locks {

using Refusal = std::optional<base::Error>;

template <class... Others>
Refusal first_of(Refusal first, Others... others) {
  if constexpr (sizeof...(others) > 0) {
    if (!first) return first_of(std::move(others)...);
  }
  return first;
}

// Well-formed UTF-8 as the Unicode standard has it (table 3-7): no overlong forms, no surrogates,
// nothing above U+10FFFF.
bool is_utf8(std::string_view text);
// `text` is well-formed UTF-8.
bool has_control_character(std::string_view text);

// The text must be UTF-8 of at most `limit` bytes. `what` names it in the error.
Refusal validate_text(std::string_view what, std::string_view text, size_t limit);
Refusal validate_prefix(std::string_view prefix);  // some valid name must begin with it
Refusal validate_reason(std::string_view reason);
Refusal validate_name(std::string_view name);  // of a lock or a key
Refusal validate_value(std::string_view value);
Refusal validate_range(std::string_view what, uint64_t ms, uint64_t least_ms, uint64_t most_ms);
Refusal validate_ttl(std::string_view what, uint64_t ttl_ms);
Refusal validate_lease(base::LeaseId lease);
Refusal validate_secret(std::string_view secret);
Refusal validate_owner(const base::Owner& owner);
Refusal validate_hold(base::LeaseId lease, base::Token token, std::string_view lock);
Refusal validate_decision(const base::Ballot& decided);
Refusal validate_rule(const base::RuleKey& key);

}  // namespace holdfast::locks
