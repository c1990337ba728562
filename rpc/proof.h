// Proof: the result of authenticating the other end of a connection, before its first call.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lockcore/base/principal.h"

namespace holdfast::rpc {

// The name in node certificates, unless the setting node-names overrides it.
inline constexpr std::string_view kNodeName = "holdfast-node";

// The values must match those in peer.capnp.
enum class TlsMode : uint8_t { kUnknown, kOff, kOptional, kRequired };

constexpr std::string_view tls_mode_name(TlsMode mode) {
  switch (mode) {
    case TlsMode::kOff: return "off";
    case TlsMode::kOptional: return "optional";
    case TlsMode::kRequired: return "required";
    default: return "";
  }
}

struct Proof {
  // The values must match those in holdfast.capnp.
  enum class Channel : uint8_t { kPlain, kTls, kUnix } channel = Channel::kPlain;
  base::Principal principal;  // `expired` is not set here, because it changes over time
  int64_t expires_ms = 0;     // the earliest expiry in the certificate chain, in unix ms; 0: never
  // If not empty, why the connection is rejected. The principal is then `*`.
  std::string refusal;
  // The user database didn't respond, so the unix user and groups are given as numeric IDs.
  bool is_unnamed = false;
  bool has_node_name = false;  // the name is in the verifying node's node-names
  bool ends_with_ca = false;   // `expires_ms` is a CA's expiry, not the certificate's own
  int64_t notice_ms = 0;       // the earliest expiry_notice_ms() in the chain; not relayed

  bool is_node() const { return channel == Channel::kTls && has_node_name; }
};

}  // namespace holdfast::rpc
