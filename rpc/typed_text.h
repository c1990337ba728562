// Parses user input for the daemon and the clients: numbers, durations, members and settings files.
#pragma once

#include <cstdint>
#include <iosfwd>
#include <optional>
#include <string>
#include <string_view>

#include "rpc/address.h"

namespace holdfast::rpc {

// Removes leading and trailing white space, including the CR of a Windows line ending.
std::string_view strip_space(std::string_view text);

// Parses an integer from 1 to INT64_MAX, the largest that TOML and SQLite can hold.
std::optional<uint64_t> parse_positive(std::string_view text);

// "500ms", "10s", "2m", "1.5h", "1d", "1h30m", "2 min 5 s"; a bare number is seconds. Never
// negative. White space around it is ignored.
std::optional<double> parse_duration_ms(std::string_view text);

struct TypedMember {
  uint64_t id = 0;
  Address address;  // an address that other machines can connect to
};
// Parses "1=node1.example.org:7420". On failure, returns nullopt and sets `why`.
std::optional<TypedMember> parse_member(std::string_view text, std::string& why);

// Reads a TOML file, which may be a pipe. On failure, returns nullopt and sets `why`.
std::optional<std::string> read_toml_text(std::istream& file, std::string& why);

}  // namespace holdfast::rpc
