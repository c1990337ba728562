#include "rpc/loop/resolver.h"

#include <arpa/nameser.h>
#include <netdb.h>
#include <pthread.h>
#include <resolv.h>

#include <array>
#include <csignal>
#include <cstring>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

#include "rpc/limits.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::rpc {
namespace {

kj::Exception not_found(const Address& address, const std::string& why) {
  return {kj::Exception::Type::DISCONNECTED, __FILE__, __LINE__,
          kj::str("the name ", address.host, " can't be looked up: ", why)};
}

// Returns true if the name servers confirm that `host` doesn't exist. getaddrinfo() can't tell:
// with "hosts: dns files" in nsswitch.conf, it reports "not known" even if they are down.
bool name_servers_deny(const std::string& host) {
  std::array<unsigned char, NS_PACKETSZ> answer;
  const int size = res_search(host.c_str(), ns_c_in, ns_t_a, answer.data(), NS_PACKETSZ);
  return size < 0 && (h_errno == HOST_NOT_FOUND || h_errno == NO_DATA);
}

}  // namespace

struct Resolver::Found {
  Addresses addresses;
  std::string why_none;
  bool is_certain = false;  // the result is definite, and replaces the cached addresses

  static Found of(const Address& address, bool was_known) {
    const addrinfo hints{.ai_flags = AI_NUMERICSERV, .ai_socktype = SOCK_STREAM};
    addrinfo* list = nullptr;
    const int error =
        getaddrinfo(address.host.c_str(), std::to_string(address.port).c_str(), &hints, &list);
    if (error != 0) {
      const bool is_gone = was_known && error == EAI_NONAME && name_servers_deny(address.host);
      return {{}, gai_strerror(error), is_gone};
    }
    Found found{.is_certain = true};
    for (const addrinfo* one = list; one != nullptr; one = one->ai_next) {
      SocketAddress& to = found.addresses.emplace_back();
      std::memcpy(&to.storage, one->ai_addr, one->ai_addrlen);
      to.length = one->ai_addrlen;
    }
    freeaddrinfo(list);
    return found;
  }
};

struct Resolver::Liveness {
  std::mutex mutex;
  bool is_alive = true;  // false once the Resolver has been destroyed
};

Resolver::Resolver(UvEventPort& port) : port_(port), liveness_(std::make_shared<Liveness>()) {}

Resolver::~Resolver() {
  const std::lock_guard lock(liveness_->mutex);
  liveness_->is_alive = false;
}

kj::Promise<Resolver::Addresses> Resolver::resolve(const Address& address) {
  if (const auto number = numeric(address)) return Addresses{*number};
  Name& name = names_[address.text()];
  std::erase_if(name.waiting, [](auto& caller) { return !caller->isWaiting(); });
  auto answer = kj::newPromiseAndFulfiller<Addresses>();
  name.waiting.push_back(kj::mv(answer.fulfiller));
  if (!std::exchange(name.is_asked, true)) look_up(address);
  const int64_t patience_ms = name.last_good.empty() ? kLookupTimeoutMs : kLookupAgainMs;
  auto give_up = [address, known = name.last_good]() -> kj::Promise<Addresses> {
    if (known.empty()) return not_found(address, "no DNS server responded");
    return known;
  };
  return answer.promise.exclusiveJoin(
      port_.timer().afterDelay(patience_ms * kj::MILLISECONDS).then(kj::mv(give_up)));
}

void Resolver::look_up(const Address& address) {
  const bool was_known = !names_[address.text()].last_good.empty();
  const auto work = [this, address, was_known, liveness = liveness_] {
    const Found found = Found::of(address, was_known);
    const std::lock_guard lock(liveness->mutex);
    if (liveness->is_alive) port_.post([this, address, found] { finish(address, found); });
  };
  // Block all signals in the new thread, so that they go to the application's own threads.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  try {
    std::thread(work).detach();
  } catch (const std::system_error&) {
    finish(address, {{}, "this process may start no more threads (ulimit -u)"});
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

void Resolver::finish(const Address& address, const Found& found) {
  Name& name = names_[address.text()];
  name.is_asked = false;
  if (found.is_certain) name.last_good = found.addresses;
  for (auto& caller : std::exchange(name.waiting, {})) {
    if (name.last_good.empty()) {
      caller->reject(not_found(address, found.why_none));
    } else {
      caller->fulfill(Addresses(name.last_good));
    }
  }
}

}  // namespace holdfast::rpc
