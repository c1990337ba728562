#include "rpc/net/dial.h"

#include <kj/debug.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "rpc/loop/fd_watcher.h"
#include "rpc/net/socket.h"

namespace holdfast::rpc {

namespace {

// A connect() under way: fulfilled with the error it ended with, 0 for none.
class Connecting {
 public:
  Connecting(kj::PromiseFulfiller<int>& fulfiller, UvEventPort& port, int fd)
      : fulfiller_(fulfiller), fd_(fd), watcher_(port.uv(), fd, [this](int, int) { done(); }) {
    watcher_.watch(UV_WRITABLE);
  }

 private:
  void done() {
    watcher_.watch(0);
    int error = 0;
    socklen_t length = sizeof error;
    if (::getsockopt(fd_, SOL_SOCKET, SO_ERROR, &error, &length) != 0) error = errno;
    fulfiller_.fulfill(kj::mv(error));
  }

  kj::PromiseFulfiller<int>& fulfiller_;
  const int fd_;
  FdWatcher watcher_;
};

kj::Promise<kj::Own<BufferedStream>> connect_to(UvEventPort& port, const SocketAddress& address) {
  const int fd = ::socket(address.family(), SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return socket_error("creating a socket", errno);
  kj::AutoCloseFd owned(fd);
  kj::Promise<int> outcome = 0;
  if (::connect(fd, address.get(), address.length) != 0) {
    if (errno != EINPROGRESS) return socket_error(address.text().c_str(), errno);
    outcome = kj::newAdaptedPromise<int, Connecting>(port, fd);
  }
  // The watcher of the connect is gone when the continuation runs; the descriptor goes last.
  return outcome.then([&port, address, owned = kj::mv(owned)](
                          int error) mutable -> kj::Promise<kj::Own<BufferedStream>> {
    // Not thrown: after a failover every client is refused, and unwinding is slow.
    if (error != 0) return socket_error(address.text().c_str(), error);
    return kj::heap<BufferedStream>(port, kj::mv(owned));
  });
}

// The first connection wins. If none comes about, it fails with the last error.
class Race {
 public:
  using Stream = kj::Own<BufferedStream>;

  Race(kj::PromiseFulfiller<Stream>& fulfiller, UvEventPort& port, Resolver::Addresses addresses)
      : fulfiller_(fulfiller), port_(port), addresses_(std::move(addresses)) {
    begin(0);
  }

 private:
  void begin(size_t index) {
    if (index != begun_ || index == addresses_.size()) return;
    ++begun_;
    auto won = [this](Stream stream) { fulfiller_.fulfill(kj::mv(stream)); };
    auto lost = [this](kj::Exception&& error) {
      if (++failed_ == addresses_.size()) return fulfiller_.reject(kj::mv(error));
      begin(begun_);
    };
    under_way_.push_back(
        connect_to(port_, addresses_[index]).then(kj::mv(won)).eagerlyEvaluate(kj::mv(lost)));
    under_way_.push_back(port_.timer()
                             .afterDelay(kNextAddressMs * kj::MILLISECONDS)
                             .then([this, index] { begin(index + 1); })
                             .eagerlyEvaluate(nullptr));
  }

  kj::PromiseFulfiller<Stream>& fulfiller_;
  UvEventPort& port_;
  Resolver::Addresses addresses_;
  size_t begun_ = 0, failed_ = 0;
  std::vector<kj::Promise<void>> under_way_;
};

}  // namespace

void DialOrder::apply_to(std::vector<SocketAddress>& addresses) const {
  if (turn != 0) std::ranges::sort(addresses, {}, &SocketAddress::text);  // DNS may rotate too
  const auto first = addresses.begin() + (turn % std::ssize(addresses));
  std::rotate(addresses.begin(), first, addresses.end());
  // The families take turns: a route that swallows one address mostly swallows its whole family.
  for (auto next = addresses.begin() + 1; next != addresses.end(); ++next) {
    const auto other = std::find_if(next, addresses.end(), [&](const SocketAddress& each) {
      return each.family() != next[-1].family();
    });
    if (other != addresses.end()) std::rotate(next, other, other + 1);
  }
  for (const std::string& text : avoided) {
    std::stable_partition(addresses.begin(), addresses.end(),
                          [&](const SocketAddress& each) { return each.text() != text; });
  }
}

kj::Promise<kj::Own<BufferedStream>> dial(UvEventPort& port, const Address& address,
                                          DialOrder order) {
  return port.resolver().resolve(address).then(
      [&port, order = std::move(order)](Resolver::Addresses addresses) {
        order.apply_to(addresses);
        return kj::newAdaptedPromise<Race::Stream, Race>(port, std::move(addresses));
      });
}

std::string reached_address(const BufferedStream& stream) {
  SocketAddress peer{.length = sizeof(sockaddr_storage)};
  const int fd = stream.getFd().orDefault(-1);
  if (::getpeername(fd, reinterpret_cast<sockaddr*>(&peer.storage), &peer.length) != 0) return {};
  return peer.text();
}

}  // namespace holdfast::rpc
