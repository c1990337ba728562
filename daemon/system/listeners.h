// Listens on the configured addresses: on every IP address that a name resolves to, as soon as it
// is available. At boot, an address or a DNS name may appear minutes after the daemon starts.
#pragma once

#include <kj/async.h>

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "rpc/net/listener.h"

namespace holdfast::daemon {

class Listeners : private kj::TaskSet::ErrorHandler {
 public:
  struct Events {
    rpc::Listener::OnAccept on_accept;
    rpc::NoticeSink notices;
    // Called if binding fails permanently, for example because the address is in use. The
    // constructor throws ListenError instead.
    std::function<void(const std::string& why)> on_failed;
    // Returns the other nodes' addresses. Set it only if those nodes connect to these listeners.
    std::function<std::vector<rpc::Address>()> others;
  };

  // `what` is the message that is logged for each socket once it is listening.
  Listeners(rpc::UvEventPort& port, std::string what, std::vector<rpc::Address> addresses,
            Events events);

  // Lists the addresses that have no socket yet, or returns "" if there are none.
  std::string missing() const;

 private:
  kj::Promise<void> pause();
  kj::Promise<void> find(const rpc::Address& name);
  kj::Promise<void> bind_all(const rpc::Address& address, rpc::Resolver::Addresses sockets);
  // Returns "" on success, or the reason why the address is not available yet.
  std::string bind(const rpc::Address& address, const rpc::SocketAddress& socket);
  void wait_for(const rpc::Address& address, const std::string& why);
  void warn_of_own_name(const rpc::Address& name, const rpc::Resolver::Addresses& loopback) const;
  kj::Promise<void> watch_others(const rpc::Address& name,
                                 const rpc::Resolver::Addresses& loopback);
  void widen(const rpc::Address& name, const rpc::Resolver::Addresses& loopback);
  void taskFailed(kj::Exception&& error) override;

  rpc::UvEventPort& port_;
  const std::string what_;
  const std::vector<rpc::Address> addresses_;
  const Events events_;
  std::map<std::string, kj::Own<rpc::Listener>> sockets_;  // by numeric address
  std::map<std::string, std::string> missing_;             // by address: the last logged reason
  std::set<std::string> local_others_;  // peers that are on this machine, or are being resolved
  std::set<uint16_t> widened_;          // ports that were switched to all interfaces
  kj::TaskSet tasks_{*this};
};

}  // namespace holdfast::daemon
