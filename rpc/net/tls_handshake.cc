#include "rpc/net/tls_handshake.h"

#include <kj/debug.h>
#include <poll.h>

#include <string_view>
#include <utility>
#include <vector>

#include "rpc/wire/proof_convert.h"

namespace holdfast::rpc {
namespace {

// A record begins with its type, a version whose first byte is 3, and its length in two bytes.
constexpr size_t kRecordHeaderBytes = 5;
constexpr unsigned char kFirstRecordType = 20, kHandshakeRecord = 22, kLastRecordType = 23;
constexpr const char* kSpeaksNoTls =
    "the node doesn't speak TLS (it runs with tls = off), but this "
    "client requires TLS because cacert is set";

kj::Exception handshake_refused(const std::string& why) {
  return refused_entry(base::ErrorCode::kUnauthenticated, why);
}

// Returns the size of the TLS record at the start of `bytes`, or 0 if there is no valid header.
size_t record_bytes(kj::ArrayPtr<const kj::byte> bytes) {
  if (bytes.size() < kRecordHeaderBytes) return 0;
  if (bytes[0] < kFirstRecordType || bytes[0] > kLastRecordType || bytes[1] != 3) return 0;
  return kRecordHeaderBytes + size_t{bytes[3]} * 256 + bytes[4];
}

// The session is given only complete records, so the stream's remaining input always begins with a
// record header, however the network has split the data.
kj::ArrayPtr<const kj::byte> whole_records(kj::ArrayPtr<const kj::byte> input) {
  size_t end = 0;
  for (;;) {
    const size_t size = record_bytes(input.slice(end, input.size()));
    if (size == 0 || size > input.size() - end) return input.slice(0, end);
    end += size;
  }
}

kj::Promise<void> await_record(BufferedStream& stream, bool is_first) {
  return stream.when_input(kRecordHeaderBytes).then([&stream, is_first]() -> kj::Promise<void> {
    if (const size_t size = record_bytes(stream.input())) return stream.when_input(size);
    return handshake_refused(
        is_first ? kSpeaksNoTls : "the other side sent non-TLS data during the TLS handshake");
  });
}

bool has_hung_up(const BufferedStream& stream) {
  pollfd socket{KJ_ASSERT_NONNULL(stream.getFd()), POLLRDHUP, 0};
  return ::poll(&socket, 1, 0) == 1;
}

// The state that the event loop shares with the thread that runs a handshake step.
struct Shaking {
  std::shared_ptr<TlsSession> session;
  std::vector<unsigned char> input;
  ByteQueue output;
  size_t taken = 0;        // bytes of `input` that the last step consumed
  size_t taken_total = 0;  // bytes that all steps have consumed
};

kj::Promise<void> shake_on(BufferedStream& stream, const std::shared_ptr<Shaking>& shaking,
                           const RunStep& run) {
  const auto records = whole_records(stream.input());
  shaking->input.assign(records.begin(), records.end());
  const auto step = [shaking] {
    shaking->taken = shaking->session->shake(shaking->input, shaking->output);
  };
  return run(step).then([&stream, shaking, run]() -> kj::Promise<void> {
    stream.consume(shaking->taken);
    stream.queue(shaking->output.data(), shaking->output.size());
    shaking->output.clear();
    shaking->taken_total += shaking->taken;
    if (shaking->session->state() == TlsSession::State::kFailed) {
      return handshake_refused(shaking->session->failure());
    }
    if (shaking->session->state() == TlsSession::State::kOpen) {
      stream.start_tls(std::move(shaking->session));
      return kj::READY_NOW;
    }
    if (shaking->taken_total > kMaxHandshakeBytes) {
      return handshake_refused("the TLS handshake exceeds the size limit");
    }
    return await_record(stream, shaking->taken_total == 0).then([&stream, shaking, run] {
      return shake_on(stream, shaking, run);
    });
  });
}

}  // namespace

kj::Promise<Opening> await_opening(BufferedStream& stream) {
  return stream.when_input(2).then([&stream]() -> kj::Promise<Opening> {
    // No Cap'n Proto frame begins with the bytes 0x16 0x03: it would have more than 512 segments.
    if (stream.input()[0] != kHandshakeRecord || stream.input()[1] != 3) return Opening::kPlain;
    return await_record(stream, true).then([&stream]() -> kj::Promise<Opening> {
      // After a pause, most waiting clients have given up. Don't spend a signature on those.
      if (has_hung_up(stream)) return KJ_EXCEPTION(DISCONNECTED, "the connection was closed");
      const auto hello = stream.input().asChars();
      const bool is_of_peer =
          std::string_view(hello.begin(), hello.size()).find(protocol_list(kPeerProtocol)) !=
          std::string::npos;
      return is_of_peer ? Opening::kTlsOfPeer : Opening::kTls;
    });
  });
}

kj::Promise<void> shake_hands(BufferedStream& stream, std::shared_ptr<TlsSession> session,
                              RunStep run) {
  auto shaking = std::make_shared<Shaking>();
  shaking->session = std::move(session);
  return kj::evalNow(
      [&stream, &shaking, run = std::move(run)] { return shake_on(stream, shaking, run); });
}

bool speaks_no_tls(const kj::Exception& error) {
  return error.getDescription().endsWith(kSpeaksNoTls);
}

}  // namespace holdfast::rpc
