// Feeds: bytes as what arrives at a port that takes TLS, in pieces: before a handshake, in it, or
// after it. The last byte says how large the pieces are, and how many flights of a real client with
// a certificate come first.
// Checks: that the bytes prove no name, that none of them is taken for the client's, and that the
// greeting ends when the connection does.
#include <sys/socket.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string_view>

#include "rpc/net/tls_handshake.h"
#include "tests/unit/daemon/certificates.h"

namespace holdfast::fuzz {
namespace {

struct Sides {
  test::Certificates certificates;
  rpc::Credentials node{certificates.node()}, alice{certificates.client("alice")};
};

kj::Promise<void> greet(rpc::BufferedStream& stream, const rpc::TlsContext& context) {
  return rpc::await_opening(stream).then([&](rpc::Opening opening) -> kj::Promise<void> {
    if (opening == rpc::Opening::kPlain) return kj::READY_NOW;
    auto session = std::make_shared<rpc::TlsSession>(context, rpc::TlsSession::Role::kServer);
    return rpc::shake_hands(stream, std::move(session), [](std::function<void()> step) {
      return kj::evalLater(std::move(step));
    });
  });
}

void run(std::string_view bytes) {
  // One for all inputs: nothing of an input stays in them.
  static auto* const loop = new rpc::EventLoop;
  static Sides sides;
  const auto how = static_cast<uint8_t>(bytes.empty() ? 0 : bytes.back());
  bytes.remove_suffix(std::min<size_t>(bytes.size(), 1));
  int fds[2];
  HF_ASSERT(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) == 0);
  rpc::BufferedStream stream(loop->port(), kj::AutoCloseFd(fds[0]));
  kj::AutoCloseFd other(fds[1]);
  auto greeted = greet(stream, sides.node.current()).eagerlyEvaluate([](kj::Exception&&) {});
  const auto send = [&](const void* piece, size_t size) {
    ::send(other.get(), piece, size, MSG_NOSIGNAL);
    for (int i = 0; i < 3; ++i) loop->wait_scope().poll();
  };

  const int flights = how % 3;
  rpc::TlsSession client(sides.alice.current(), rpc::TlsSession::Role::kClient);
  for (int i = 0; i < flights; ++i) {
    unsigned char answer[8192];
    const ssize_t count = ::recv(other.get(), answer, sizeof answer, 0);
    rpc::ByteQueue flight;
    client.shake({answer, static_cast<size_t>(std::max<ssize_t>(count, 0))}, flight);
    send(flight.data(), flight.size());
  }
  const size_t piece = how < 128 ? bytes.size() : size_t{how} - 127;
  for (int pieces = 0; !bytes.empty(); ++pieces) {
    const size_t size = pieces < 64 ? std::min(piece, bytes.size()) : bytes.size();
    send(bytes.data(), size);
    bytes.remove_prefix(size);
  }
  other = nullptr;
  greeted.wait(loop->wait_scope());
  HF_ASSERT(stream.proof().principal.name == (flights == 2 ? "alice" : "*"));
  HF_ASSERT(flights < 2 || stream.input().size() == 0);
}

}  // namespace
}  // namespace holdfast::fuzz

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  holdfast::fuzz::run({reinterpret_cast<const char*>(data), size});
  return 0;
}
