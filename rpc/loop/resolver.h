// Looking up host names, which may take many seconds and can't be called off.
//
// Each name is looked up on a thread of its own, once for all callers on this loop. The look-up
// goes on when they give up, so their next attempt finds its result; and nothing waits for the
// thread, not even the end of the process.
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

  // At least one address, or DISCONNECTED with a sentence for people. While the name servers are
  // slow or silent, the last addresses that they gave.
  kj::Promise<Addresses> resolve(const Address& address);

 private:
  struct Name {
    Addresses last_good;
    bool is_asked = false;
    std::vector<kj::Own<kj::PromiseFulfiller<Addresses>>> waiting;
  };
  struct Found;
  struct WayBack;

  void look_up(const Address& address);
  void finish(const Address& address, const Found& found);

  UvEventPort& port_;
  const std::shared_ptr<WayBack> way_back_;  // shared with the threads
  std::map<std::string, Name> names_;        // by Address::text()
};

}  // namespace holdfast::rpc
