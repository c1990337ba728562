// Numbers, durations, members and settings files as people type them, for the daemon and clients.
#pragma once

#include <cstdint>
#include <iosfwd>
#include <optional>
#include <string>
#include <string_view>

#include "rpc/address.h"

namespace holdfast::rpc {

// Without white space at either end, such as the CR of a file from Windows.
std::string_view strip_space(std::string_view text);

// A whole number from 1 to what TOML and SQLite, too, can hold.
std::optional<uint64_t> parse_positive(std::string_view text);

// "500ms", "10s", "2m", "1.5h", "1d", "1h30m", "2 min 5 s"; a bare number is seconds. Never
// negative. White space around it is ignored.
std::optional<double> parse_duration_ms(std::string_view text);

struct TypedMember {
  uint64_t id = 0;
  Address address;  // that other machines can dial
};
// "1=node1.example.org:7420". nullopt: `why` says what is wrong.
std::optional<TypedMember> parse_member(std::string_view text, std::string& why);

// The text of a TOML file, which may be a pipe. nullopt: `why` says what is wrong with the file.
std::optional<std::string> read_toml_text(std::istream& file, std::string& why);

}  // namespace holdfast::rpc
