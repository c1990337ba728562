// What MessageNetwork saves: the processor time of one call, for both sides, beside Cap'n Proto's
// own network on the same streams.
#include <capnp/rpc-twoparty.h>
#include <fmt/format.h>
#include <kj/debug.h>
#include <sys/socket.h>

#include <ctime>

#include "rpc/holdfast.capnp.h"
#include "rpc/loop/uv_event_port.h"
#include "rpc/net/message_network.h"

namespace {

using namespace holdfast;
using capnp::rpc::twoparty::Side;

constexpr int kCalls = 128'000;
constexpr size_t kMaxFrameBytes = 1 << 20;

struct Answering final : wire::Operator::Server {
  kj::Promise<void> barrier(BarrierContext context) override {
    context.getResults().setSlot(1);
    return kj::READY_NOW;
  }
};

template <class Network, class... More>
double microseconds_per_call(int at_once, More... more) {
  rpc::EventLoop loop;
  int ends[2];
  KJ_SYSCALL(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends));
  rpc::BufferedStream near(loop.port(), kj::AutoCloseFd(ends[0]));
  rpc::BufferedStream far(loop.port(), kj::AutoCloseFd(ends[1]));
  Network of_client(near, Side::CLIENT, more...), of_server(far, Side::SERVER, more...);
  auto server = capnp::makeRpcServer(of_server, kj::heap<Answering>());
  auto client = capnp::makeRpcClient(of_client);
  capnp::MallocMessageBuilder id;
  id.initRoot<capnp::rpc::twoparty::VatId>().setSide(Side::SERVER);
  wire::Operator::Client node =
      client.bootstrap(id.getRoot<capnp::rpc::twoparty::VatId>()).template castAs<wire::Operator>();
  const std::clock_t began = std::clock();
  for (int done = 0; done < kCalls; done += at_once) {
    auto calls = kj::heapArrayBuilder<kj::Promise<void>>(at_once);
    for (int i = 0; i < at_once; ++i) calls.add(node.barrierRequest().send().ignoreResult());
    kj::joinPromises(calls.finish()).wait(loop.wait_scope());
  }
  return static_cast<double>(std::clock() - began) * 1e6 / CLOCKS_PER_SEC / kCalls;
}

}  // namespace

int main() {
  for (const int at_once : {1, 64}) {
    fmt::print("{} at once: MessageNetwork {:.1f} us, TwoPartyVatNetwork {:.1f} us\n", at_once,
               microseconds_per_call<rpc::MessageNetwork>(at_once, kMaxFrameBytes),
               microseconds_per_call<capnp::TwoPartyVatNetwork>(at_once));
  }
}
