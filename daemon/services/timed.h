// A server whose calls are timed under the names of their methods, while they wait for the node.
#pragma once

#include <capnp/capability.h>

#include "daemon/services/node_access.h"
#include "rpc/net/cancellable.h"

namespace holdfast::daemon {

// Cap'n Proto would clear 8 KiB for every answer; most take a few dozen bytes.
constexpr capnp::MessageSize kSmallAnswer{32, 0};
constexpr capnp::MessageSize kAnswerWithCapability{48, 1};

template <class Interface, CallStats::Methods CallStats::*methods>
class Timed : public rpc::Cancellable<Interface> {
 public:
  explicit Timed(NodeAccess& access) : access_(access) {}

  capnp::Capability::Server::DispatchCallResult dispatchCall(
      uint64_t interface, uint16_t method,
      capnp::CallContext<capnp::AnyPointer, capnp::AnyPointer> context) override {
    const CallStats::Dispatch dispatch(access_.call_stats(), access_.call_stats().*methods, method);
    return rpc::Cancellable<Interface>::dispatchCall(interface, method, context);
  }

 protected:
  NodeAccess& access_;
};

}  // namespace holdfast::daemon
