// What a connection has proven about its other side, before the first call.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lockcore/base/principal.h"

namespace holdfast::rpc {

// The name of the nodes' certificates, unless the setting node-names gives others.
inline constexpr std::string_view kNodeName = "holdfast-node";

// The numbers are those of peer.capnp.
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
  // The numbers are those of holdfast.capnp.
  enum class Channel : uint8_t { kPlain, kTls, kUnix } channel = Channel::kPlain;
  base::Principal principal;  // `expired` is not set here: it depends on when one asks
  int64_t expires_ms = 0;     // unix ms at which the first certificate of its chain ends; 0: never
  // Why this connection may do nothing. The principal is `*` then.
  std::string refusal;
  // The user database didn't answer, so numbers stand for a unix user's name and groups.
  bool is_unnamed = false;
  bool has_node_name = false;  // by the setting node-names of the node that judged it
  bool ends_with_ca = false;   // `expires_ms` is the end of a CA, not of the certificate itself
  int64_t notice_ms = 0;       // the first expiry_notice_ms() of its chain; not passed on

  bool is_node() const { return channel == Channel::kTls && has_node_name; }
};

}  // namespace holdfast::rpc
