// Numbers, durations and members as people type them, for the daemon and lockctl alike.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "rpc/address.h"

namespace holdfast::rpc {

// A whole number from 1 to what TOML and SQLite, too, can hold.
std::optional<uint64_t> parse_positive(std::string_view text);

// "500ms", "10s", "2m", "1.5h", "1d", "1h30m", "2 min 5 s"; a bare number is seconds. Never
// negative.
std::optional<double> parse_duration_ms(std::string_view text);

struct TypedMember {
  uint64_t id = 0;
  Address address;  // that other machines can dial
};
// "1=node1.example.org:7420". nullopt: `why` says what is wrong.
std::optional<TypedMember> parse_member(std::string_view text, std::string& why);

}  // namespace holdfast::rpc
