// Resolves host names asynchronously. A lookup may take many seconds, and can't be cancelled.
//
// Each name is resolved on its own thread, once for all callers on this event loop. The lookup
// continues if the callers time out, so that their next attempt can use the result. Nothing waits
// for the thread, not even at process exit.
#pragma once

#include <kj/async.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "rpc/address.h"

namespace holdfast::rpc {

class UvEventPort;

class Resolver {
 public:
  using Addresses = std::vector<SocketAddress>;

  explicit Resolver(UvEventPort& port);
  ~Resolver();
  KJ_DISALLOW_COPY(Resolver);

  // Returns at least one address, or fails with DISCONNECTED and a readable message. While the name
  // servers are slow or unreachable, returns the last addresses that they gave.
  kj::Promise<Addresses> resolve(const Address& address);

 private:
  struct Name {
    Addresses last_good;
    bool is_asked = false;
    std::vector<kj::Own<kj::PromiseFulfiller<Addresses>>> waiting;
  };
  struct Found;
  struct Liveness;

  void look_up(const Address& address);
  void finish(const Address& address, const Found& found);

  UvEventPort& port_;
  const std::shared_ptr<Liveness> liveness_;  // shared with the threads
  std::map<std::string, Name> names_;         // by Address::text()
};

}  // namespace holdfast::rpc
