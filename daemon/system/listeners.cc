#include "daemon/system/listeners.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include <fmt/format.h>

#include "daemon/system/log.h"
#include "daemon/system/sockets.h"

namespace holdfast::daemon {
namespace {

using Sockets = rpc::Resolver::Addresses;

constexpr auto kListenAgainAfter = 500 * kj::MILLISECONDS;

bool all_are_loopback(const Sockets& sockets) {
  return std::ranges::all_of(sockets, [](const rpc::SocketAddress& socket) {
    return rpc::reach_of(socket) == rpc::Reach::kOwnMachine;
  });
}

bool kernel_has_ipv6() {
  const kj::AutoCloseFd probe(::socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0));
  return probe.get() >= 0 || errno != EAFNOSUPPORT;
}

}  // namespace

Listeners::Listeners(rpc::UvEventPort& port, std::string what, std::vector<rpc::Address> addresses,
                     Events events)
    : port_(port),
      what_(std::move(what)),
      addresses_(std::move(addresses)),
      events_(std::move(events)) {
  for (const rpc::Address& address : addresses_) {
    missing_[address.text()];
    const auto number = rpc::numeric(address);
    tasks_.add(number ? bind_all(address, {*number}) : find(address));
  }
}

std::string Listeners::missing() const {
  std::string text;
  for (const auto& [address, why] : missing_) text += (text.empty() ? "" : ", ") + address;
  return text;
}

kj::Promise<void> Listeners::pause() {
  return port_.timer().afterDelay(kListenAgainAfter);
}

kj::Promise<void> Listeners::find(const rpc::Address& name) {
  return port_.resolver().resolve(name).then(
      [this, &name](const Sockets& sockets) {
        auto rest = bind_all(name, sockets);
        // No resolved address is local yet. A pod's DNS record can lag behind its address.
        if (missing_.contains(name.text()))
          return pause().then([this, &name] { return find(name); });
        if (events_.others && all_are_loopback(sockets) &&
            rpc::reach_of(name) == rpc::Reach::kAnybody) {
          warn_of_own_name(name, sockets);
          tasks_.add(watch_others(name, sockets));
        }
        return rest;
      },
      [this, &name](kj::Exception&& error) {
        wait_for(name, error.getDescription().cStr());
        return pause().then([this, &name] { return find(name); });
      });
}

kj::Promise<void> Listeners::bind_all(const rpc::Address& address, Sockets sockets) {
  std::string why;
  const size_t bound = std::erase_if(sockets, [&](const rpc::SocketAddress& socket) {
    why = bind(address, socket);
    return why.empty();
  });
  if (bound > 0) missing_.erase(address.text());
  if (sockets.empty()) return kj::READY_NOW;
  wait_for(address, why);
  return pause().then([this, &address, sockets] { return bind_all(address, sockets); });
}

std::string Listeners::bind(const rpc::Address& address, const rpc::SocketAddress& socket) {
  const bool is_wildcard = rpc::reach_of(socket) == rpc::Reach::kNobody;
  // [::] means all interfaces, so fall back to 0.0.0.0 if the kernel has no IPv6.
  if (is_wildcard && socket.family() == AF_INET6 && !kernel_has_ipv6()) {
    return bind(address, *rpc::numeric({rpc::Address::Kind::kTcp, "0.0.0.0", address.port}));
  }
  if (sockets_.contains(socket.text()) || (widened_.contains(address.port) && !is_wildcard))
    return {};
  const bool is_unix = address.kind == rpc::Address::Kind::kUnix;
  // If [::] is the only address on its port, it accepts IPv4 connections too.
  const bool v6_only = widened_.contains(address.port) ||
                       std::ranges::count(addresses_, address.port, &rpc::Address::port) > 1;
  if (is_unix) make_socket_directory(address.host);
  try {
    sockets_.emplace(socket.text(), rpc::Listener::listen(port_, socket, events_.on_accept,
                                                          events_.notices, v6_only));
  } catch (const kj::Exception& error) {
    if (error.getType() == kj::Exception::Type::DISCONNECTED) return error.getDescription().cStr();
    throw ListenError(error.getDescription().cStr());
  }
  if (is_unix) open_socket_to_group(address.host);
  if (socket.text() == address.text()) {
    log_info(what_, {{"address", address.text()}});
  } else {
    log_info(what_, {{"address", address.text()}, {"socket", socket.text()}});
  }
  return {};
}

void Listeners::wait_for(const rpc::Address& address, const std::string& why) {
  const auto missing = missing_.find(address.text());
  if (missing == missing_.end() || std::exchange(missing->second, why) == why) return;
  log_warn("waiting for a listen address to become available",
           {{"address", address.text()}, {"reason", why}});
}

// Warns if the name resolves to 127.0.1.1. widen() warns too, but only once a peer is remote.
void Listeners::warn_of_own_name(const rpc::Address& name, const Sockets& loopback) const {
  const auto is_own_name = [](const rpc::SocketAddress& socket) {
    return socket.text().starts_with("127.0.1.1:");
  };
  if (events_.others().empty() || std::ranges::none_of(loopback, is_own_name)) return;
  log_warn(
      fmt::format("{} means 127.0.1.1 on this machine, which other machines can't reach. Pass the "
                  "machine's IP address to --listen, or correct /etc/hosts",
                  name.host));
}

// Debian maps the host name to 127.0.1.1 in /etc/hosts, which other machines can't reach. So listen
// on all interfaces once a peer is on another machine. If all nodes are local, stay on loopback.
kj::Promise<void> Listeners::watch_others(const rpc::Address& name, const Sockets& loopback) {
  if (widened_.contains(name.port)) return kj::READY_NOW;
  for (const rpc::Address& other : events_.others()) {
    const std::string pair = name.text() + " " + other.text();
    if (!local_others_.insert(pair).second) continue;
    tasks_.add(port_.resolver().resolve(other).then(
        [this, &name, loopback](const Sockets& found) {
          if (!all_are_loopback(found)) widen(name, loopback);
        },
        [this, pair](kj::Exception&&) { local_others_.erase(pair); }));
  }
  return pause().then([this, &name, loopback] { return watch_others(name, loopback); });
}

void Listeners::widen(const rpc::Address& name, const Sockets& loopback) {
  if (!widened_.insert(name.port).second) return;
  log_warn(fmt::format(
      "{} resolves only to {} on this machine, which other nodes can't reach, so this node listens "
      "on all interfaces. To listen on only one, pass its IP address to --listen",
      name.text(), loopback.front().text()));
  std::erase_if(sockets_,
                [&](const auto& each) { return each.second->address().port == name.port; });
  for (const char* all : {"0.0.0.0", "::"}) {
    bind(name, *rpc::numeric({rpc::Address::Kind::kTcp, all, name.port}));
  }
}

void Listeners::taskFailed(kj::Exception&& error) {
  constexpr std::string_view kOfKj = "std::exception: ";  // KJ's prefix for a ListenError
  const std::string why = error.getDescription().cStr();
  events_.on_failed(why.substr(why.starts_with(kOfKj) ? kOfKj.size() : 0));
}

}  // namespace holdfast::daemon
