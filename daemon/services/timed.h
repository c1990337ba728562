// A server of Cell whose calls are timed under the names of their methods, while they wait for the
// node.
#pragma once

#include <capnp/capability.h>

#include "daemon/services/node_access.h"
#include "rpc/holdfast.capnp.h"
#include "rpc/net/cancellable.h"

namespace holdfast::daemon {

// Cap'n Proto would clear 8 KiB for every answer; most take a few dozen bytes.
constexpr capnp::MessageSize kSmallAnswer{32, 0};
constexpr capnp::MessageSize kAnswerWithCapability{48, 1};

class TimedCell : public rpc::Cancellable<wire::Cell> {
 public:
  explicit TimedCell(NodeAccess& access) : access_(access) {}

  capnp::Capability::Server::DispatchCallResult dispatchCall(
      uint64_t interface, uint16_t method,
      capnp::CallContext<capnp::AnyPointer, capnp::AnyPointer> context) override {
    const CallStats::Dispatch dispatch(access_.call_stats(), method);
    return rpc::Cancellable<wire::Cell>::dispatchCall(interface, method, context);
  }

 protected:
  NodeAccess& access_;
};

}  // namespace holdfast::daemon
