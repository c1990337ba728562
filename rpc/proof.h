// What a connection has proven about its other side, before the first call.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lockcore/base/principal.h"

namespace holdfast::rpc {

// The CN of every node's certificate.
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

  bool is_node() const { return channel == Channel::kTls && principal.name == kNodeName; }
};

}  // namespace holdfast::rpc
