// Listening on addresses as people write them: on all that a name stands for, and as soon as the
// machine has them. At boot an address or a name may come minutes after the daemon.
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
    // An address can't be had, and waiting won't help: it is in use, say. Not from the constructor,
    // which throws ListenError.
    std::function<void(const std::string& why)> on_failed;
    // The other nodes of the cell, if they are to reach these addresses.
    std::function<std::vector<rpc::Address>()> others;
  };

  // `what` begins the line in the log for each socket.
  Listeners(rpc::UvEventPort& port, std::string what, std::vector<rpc::Address> addresses,
            Events events);

  // The addresses that have no socket yet, in words; empty: none.
  std::string missing() const;

 private:
  kj::Promise<void> pause();
  kj::Promise<void> find(const rpc::Address& name);
  kj::Promise<void> bind_all(const rpc::Address& address, rpc::Resolver::Addresses sockets);
  // Why it has to be waited for; empty: it is bound.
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
  std::map<std::string, kj::Own<rpc::Listener>> sockets_;  // by their numbers
  std::map<std::string, std::string> missing_;             // by address: why, as last logged
  std::set<std::string> local_others_;  // that are on this machine, or being looked up
  std::set<uint16_t> widened_;          // ports
  kj::TaskSet tasks_{*this};
};

}  // namespace holdfast::daemon
