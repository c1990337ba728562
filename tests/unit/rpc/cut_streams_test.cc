// The readers of a stream get the same bytes, wherever the network cuts them: the look at the first
// bytes, the TLS handshake, its records, and the frames of messages.
#include <capnp/message.h>

#include <algorithm>
#include <array>
#include <limits>
#include <memory>
#include <string>

#include "rpc/holdfast.capnp.h"
#include "rpc/net/connection.h"
#include "rpc/net/tls_handshake.h"
#include "tests/unit/daemon/certificates.h"
#include "tests/unit/rpc/rpc_fixture.h"

namespace holdfast::rpc {
namespace {

constexpr size_t kUncut = std::numeric_limits<size_t>::max();

kj::Promise<void> step_at_once(const std::function<void()>& step) {
  step();
  return kj::READY_NOW;
}

// Answers with the caller's name, and takes what is told afterwards.
class Greeting final : public wire::Holdfast::Server {
 public:
  Greeting(std::shared_ptr<ConnectionHandle> connection, std::string& told)
      : connection_(std::move(connection)), told_(told) {}

  kj::Promise<void> enter(EnterContext context) override {
    context.getResults().setVersion(connection_->proof().principal.name);
    connection_->admit_peer([&told = told_](capnp::MessageReader& message) {
      told = message.getRoot<wire::peer::Refusal>().getReason().cStr();
    });
    return kj::READY_NOW;
  }

 private:
  const std::shared_ptr<ConnectionHandle> connection_;
  std::string& told_;
};

// One direction of a connection. No piece goes across `cut`, or has more than `piece` bytes.
struct CutWire {
  size_t cut = kUncut, piece = kUncut;
  size_t carried = 0;

  void carry(int from, int to) {
    std::array<char, 8192> bytes{};
    const size_t most = std::min({bytes.size(), piece, carried < cut ? cut - carried : kUncut});
    const ssize_t count = ::recv(from, bytes.data(), most, MSG_DONTWAIT);
    if (count <= 0) return;
    REQUIRE(::send(to, bytes.data(), static_cast<size_t>(count), MSG_NOSIGNAL) == count);
    carried += static_cast<size_t>(count);
  }
};

struct CutTalk {
  // A handshake if `with_tls`, a call, its answer, and a told message of several segments.
  void talk(bool with_tls, CutWire& up, CutWire& down) {
    std::string told;
    Server server(
        loop.port(), [&](auto connection) { return kj::heap<Greeting>(connection, told); },
        nullptr);
    server.set_greeter([this](BufferedStream& stream, const auto&) { return greet(stream); });
    StreamAndFd near = make_stream_and_fd(loop), far = make_stream_and_fd(loop);
    server.serve(kj::mv(far.stream), "a test");
    const auto carry_until = [&](const std::function<bool()>& is_done) {
      for (int turn = 0; !is_done(); ++turn) {
        REQUIRE(turn < 100'000);
        up.carry(near.fd, far.fd);
        down.carry(far.fd, near.fd);
        loop.wait_scope().poll();
      }
    };
    if (with_tls) {
      auto session = std::make_shared<TlsSession>(alice, TlsSession::Role::kClient, "127.0.0.1");
      auto shaken = shake_hands(*near.stream, std::move(session), step_at_once);
      carry_until([&] { return shaken.poll(loop.wait_scope()); });
      shaken.wait(loop.wait_scope());
    }
    Client client(kj::mv(near.stream));
    auto entered = client.bootstrap().castAs<wire::Holdfast>().enterRequest().send();
    carry_until([&] { return entered.poll(loop.wait_scope()); });
    const std::string name = entered.wait(loop.wait_scope()).getVersion().cStr();
    REQUIRE(name == (with_tls ? "alice" : "*"));
    capnp::MallocMessageBuilder message(1, capnp::AllocationStrategy::FIXED_SIZE);
    message.initRoot<wire::peer::Refusal>().setReason("in three segments");
    REQUIRE(message.getSegmentsForOutput().size() == 3);
    client.tell(message);
    carry_until([&] { return !told.empty(); });
    REQUIRE(told == "in three segments");
  }

  kj::Promise<Proof> greet(BufferedStream& stream) const {
    return await_opening(stream).then([this, &stream](Opening opening) -> kj::Promise<Proof> {
      if (opening == Opening::kPlain) return Proof{};
      auto session = std::make_shared<TlsSession>(node, TlsSession::Role::kServer);
      return shake_hands(stream, std::move(session), step_at_once).then([&stream] {
        return Proof(stream.proof());
      });
    });
  }

  void cut_everywhere(bool with_tls) {
    CutWire up{.piece = 1}, down{.piece = 1};
    talk(with_tls, up, down);
    for (size_t cut = 1; cut < std::max(up.carried, down.carried); ++cut) {
      CAPTURE(cut);
      CutWire cut_up{.cut = cut}, cut_down{.cut = cut};
      talk(with_tls, cut_up, cut_down);
    }
  }

  test::Certificates certificates;
  const TlsContext node = Credentials(certificates.node()).current();
  const TlsContext alice = Credentials(certificates.client("alice")).current();
  EventLoop loop;
};

}  // namespace

TEST_CASE_FIXTURE(CutTalk, "cut streams: a plain connection may be cut at every position") {
  cut_everywhere(false);
}

TEST_CASE_FIXTURE(CutTalk, "cut streams: a connection with TLS may be cut at every position") {
  cut_everywhere(true);
}

}  // namespace holdfast::rpc
