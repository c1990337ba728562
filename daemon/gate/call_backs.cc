#include "daemon/gate/call_backs.h"

#include <endian.h>
#include <fcntl.h>
#include <kj/debug.h>

#include <cstring>

#include "daemon/system/random.h"
#include "rpc/net/dial.h"
#include "rpc/peer/peer_channel.h"

namespace holdfast::daemon {
namespace {

// No Cap'n Proto, TLS or HTTP connection begins with this byte twice.
constexpr kj::byte kCallBackByte = 0xfe;
struct CallBackOpening {
  uint64_t mark = 0x0101'0101'0101'0101ULL * kCallBackByte;
  uint64_t number = 0;  // little-endian
};
constexpr size_t kMaxCallBackDials = 1024;  // concurrent connection attempts

}  // namespace

kj::Promise<CallBacks::Stream> CallBacks::ask(base::NodeId member) {
  if (!is_needed_for(member))
    return KJ_EXCEPTION(DISCONNECTED, "the connection to the member was replaced");
  const uint64_t number = random_number() | 1;
  find_(member)->ask_to_call_back(number);
  auto called = kj::newPromiseAndFulfiller<Stream>();
  waiting_.emplace(number, kj::mv(called.fulfiller));
  tasks_.add(port_.timer().afterDelay(rpc::kHelloTimeoutMs * kj::MILLISECONDS).then([this, number] {
    if (auto late = waiting_.extract(number)) {
      late.mapped()->reject(
          KJ_EXCEPTION(DISCONNECTED, "the member did not open the requested reverse connection"));
    }
  }));
  return kj::mv(called.promise);
}

kj::Promise<void> CallBacks::intercept(rpc::BufferedStream& stream) {
  const auto take = [this, &stream]() -> kj::Promise<void> {
    CallBackOpening opening;
    std::memcpy(&opening, stream.input().begin(), sizeof opening);
    kj::AutoCloseFd socket(fcntl(KJ_ASSERT_NONNULL(stream.getFd()), F_DUPFD_CLOEXEC, 0));
    if (auto asked = waiting_.extract(le64toh(opening.number)); asked && socket.get() >= 0) {
      asked.mapped()->fulfill(kj::heap<rpc::BufferedStream>(port_, kj::mv(socket)));
    }
    return KJ_EXCEPTION(DISCONNECTED, "a call-back");
  };
  return stream.when_input(2).then([&stream, take]() -> kj::Promise<void> {
    const auto input = stream.input();
    if (input[0] != kCallBackByte || input[1] != kCallBackByte) return kj::READY_NOW;
    return stream.when_input(sizeof(CallBackOpening)).then(kj::cp(take));
  });
}

void CallBacks::call(const rpc::Address& address, uint64_t number) {
  if (!serve_ || dialling_ == kMaxCallBackDials) return;
  ++dialling_;
  auto open = [this, number, peer = address.text()](Stream stream) {
    const CallBackOpening opening{.number = htole64(number)};
    stream->queue(&opening, sizeof opening);
    serve_(kj::mv(stream), peer);
  };
  tasks_.add(port_.timer()
                 .timeoutAfter(rpc::kDialTimeoutMs * kj::MILLISECONDS, rpc::dial(port_, address))
                 .then(kj::mv(open))
                 .attach(kj::defer([this] { --dialling_; })));
}

}  // namespace holdfast::daemon
