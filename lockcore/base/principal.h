// A caller's identity, as authenticated by its connection.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace holdfast::base {

// The name of an unauthenticated caller. In an access rule it matches everybody.
inline constexpr std::string_view kAnybody = "*";
// In an access rule, the group of all callers that authenticated with a certificate. It is not
// listed in Principal::groups.
inline constexpr std::string_view kAnyCertificate = "@tls:any";

// A certificate without a CN gets its name from its first URI, or else its first DNS name.
constexpr bool is_alternative_name(std::string_view name) {
  return name.starts_with("uri:") || name.starts_with("dns:");
}

// Whether `who` is a certificate's fingerprint. Principal::groups includes the fingerprints of the
// certificate's other valid encodings, so that a ban applies to all of them (A4).
constexpr bool is_certificate(std::string_view who) {
  return who.starts_with("cert:");
}

struct Principal {
  std::string name{kAnybody};       // "alice" (certificate) or "unix:alice" (unix socket)
  std::vector<std::string> groups;  // "@billing", "@unix:ops"
  std::string certificate;          // "cert:" and its SHA-256 in hex; empty without one
  // The caller is root or the daemon's user on the unix socket, and so always an administrator.
  bool local_admin = false;
  // The certificate has expired. Its owner may renew and release, but can't acquire anything new.
  bool expired = false;

  bool is_named() const { return name != kAnybody; }
  bool operator==(const Principal&) const = default;
};

}  // namespace holdfast::base
