// Feeds: bytes as what a client sends on a WebSocket. Each message goes to the stream's parser.
// Checks: that the frames don't depend on how the bytes are cut, and that sizes stay within limits.
#include <cstdint>

#include "daemon/http/stream_message.h"
#include "lockcore/base/assert.h"
#include "tests/unit/daemon/http/cut_frames.h"

namespace holdfast::daemon::http {
namespace {

// Small, so that short inputs reach it, but above the size of a control frame.
constexpr size_t kFuzzedMessageBytes = 200;

void run(std::string_view bytes) {
  const FrameSteps whole = read_frames_in_pieces(bytes, bytes.size(), kFuzzedMessageBytes);
  HF_ASSERT(read_frames_in_pieces(bytes, 1 + bytes.size() / 64, kFuzzedMessageBytes) == whole);
  for (const auto& [step, payload] : whole) {
    HF_ASSERT(payload.size() <= kFuzzedMessageBytes);
    if (step != FrameReader::Step::kMessage) continue;
    if (const auto message = parse_stream_message(payload)) {
      HF_ASSERT((message->id == 0) == (message->kind == StreamMessage::Kind::kPing));
      HF_ASSERT(payload.ends_with(message->request.body));
    }
  }
}

}  // namespace
}  // namespace holdfast::daemon::http

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  holdfast::daemon::http::run({reinterpret_cast<const char*>(data), size});
  return 0;
}
