// Who makes a call, as proven by the connection that it came over.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace holdfast::base {

// The name of a caller that proved none. In a rule it stands for everybody.
inline constexpr std::string_view kAnybody = "*";
// In a rule, the group of all callers that proved their name by a certificate. Principal::groups
// doesn't list it.
inline constexpr std::string_view kAnyCertificate = "@tls:any";

// A certificate without a CN gets its name from its first URI, or else its first DNS name.
constexpr bool is_alternative_name(std::string_view name) {
  return name.starts_with("uri:") || name.starts_with("dns:");
}

// Principal::groups has the fingerprints of a certificate's other forms, so that a ban holds for
// all.
constexpr bool is_certificate(std::string_view who) {
  return who.starts_with("cert:");
}

struct Principal {
  std::string name{kAnybody};       // "alice" by certificate, "unix:alice" by the kernel
  std::vector<std::string> groups;  // "@billing", "@unix:ops"
  std::string certificate;          // "cert:" and its SHA-256 in hex; empty without one
  // Root or the daemon's own user, on the unix socket: an administrator whatever the rules say.
  bool local_admin = false;
  // The certificate has run out. Its owner may renew and release, and gets nothing new.
  bool expired = false;

  bool is_named() const { return name != kAnybody; }
  bool operator==(const Principal&) const = default;
};

}  // namespace holdfast::base
