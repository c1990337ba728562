// A server whose calls end when the caller drops them or hangs up.
//
// Cap'n Proto 0.9 wants each call to allow that. From 1.0 on it wants an annotation in the schema,
// which 0.9 can't read. Both decide it in dispatchCall(), so one schema serves both.
#pragma once

#include <capnp/capability.h>

namespace holdfast::rpc {

template <class Interface>
class Cancellable : public Interface::Server {
 public:
  capnp::Capability::Server::DispatchCallResult dispatchCall(
      uint64_t interface, uint16_t method,
      capnp::CallContext<capnp::AnyPointer, capnp::AnyPointer> context) override {
    auto result = Interface::Server::dispatchCall(interface, method, context);
#if CAPNP_VERSION_MAJOR >= 1
    result.allowCancellation = true;
#else
    context.allowCancellation();
#endif
    return result;
  }
};

}  // namespace holdfast::rpc
