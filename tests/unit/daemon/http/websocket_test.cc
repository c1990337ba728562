// WebSocket's handshake and frames.
#include "daemon/http/websocket.h"

#include <doctest/doctest.h>

#include "tests/unit/daemon/http/cut_frames.h"

namespace holdfast::daemon::http {
namespace {

using FrameStep = FrameReader::Step;

// `first` is the frame's first byte: 0x80 if it is final, plus the opcode.
std::string masked_frame(uint8_t first, const std::string& payload) {
  const std::string mask = "\x01\x7f\x80\xfe";
  std::string frame = frame_head(Opcode::kBinary, payload.size());
  frame[0] = static_cast<char>(first);
  frame[1] = static_cast<char>(frame[1] | 0x80);
  frame += mask;
  for (size_t i = 0; i < payload.size(); ++i) frame += static_cast<char>(payload[i] ^ mask[i % 4]);
  return frame;
}

FrameSteps frames_in(const std::string& bytes, size_t max_message_bytes = 100'000) {
  FrameSteps whole = read_frames_in_pieces(bytes, bytes.size(), max_message_bytes);
  CHECK(read_frames_in_pieces(bytes, 1, max_message_bytes) == whole);
  return whole;
}

}  // namespace

TEST_CASE("websocket: the handshake's response is that of RFC 6455's example") {
  CHECK(websocket_accept("dGhlIHNhbXBsZSBub25jZQ==") == "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
}

TEST_CASE("websocket: a frame's head has the shortest form of its length") {
  using namespace std::string_literals;
  CHECK(frame_head(Opcode::kPong, 0) == "\x8a\x00"s);
  CHECK(frame_head(Opcode::kBinary, 125) == "\x82\x7d"s);
  CHECK(frame_head(Opcode::kBinary, 126) == "\x82\x7e\x00\x7e"s);
  CHECK(frame_head(Opcode::kBinary, 65'535) == "\x82\x7e\xff\xff"s);
  CHECK(frame_head(Opcode::kBinary, 65'536) == "\x82\x7f\x00\x00\x00\x00\x00\x01\x00\x00"s);
}

TEST_CASE("websocket: a message of any length is unmasked") {
  for (const size_t size : {0, 1, 125, 126, 65'535, 65'536}) {
    const std::string payload(size, 'x');
    CHECK(frames_in(masked_frame(0x82, payload)) == FrameSteps{{FrameStep::kMessage, payload}});
  }
}

TEST_CASE("websocket: control frames may come between the fragments of a message") {
  const std::string bytes = masked_frame(0x01, "abc") + masked_frame(0x89, "ping") +
                            masked_frame(0x00, "") + masked_frame(0x8a, "pong") +
                            masked_frame(0x80, "de") + masked_frame(0x88, "");
  CHECK(frames_in(bytes) == FrameSteps{{FrameStep::kPing, "ping"},
                                       {FrameStep::kMessage, "abcde"},
                                       {FrameStep::kClose, ""}});
}

TEST_CASE("websocket: a long message is cut, and the next one is intact") {
  const std::string bytes =
      masked_frame(0x02, "abc") + masked_frame(0x80, "defgh") + masked_frame(0x82, "next");
  CHECK(frames_in(bytes, 5) ==
        FrameSteps{{FrameStep::kMessage, "abcde"}, {FrameStep::kMessage, "next"}});
}

TEST_CASE("websocket: a frame that breaks the protocol is a fault") {
  const std::pair<std::string, std::string> faults[] = {
      {frame_head(Opcode::kBinary, 1) + "x", "a frame isn't masked"},
      {masked_frame(0xc2, "x"), "a frame has a reserved bit"},
      {masked_frame(0x83, "x"), "a frame has an unknown opcode"},
      {masked_frame(0x8b, "x"), "a frame has an unknown opcode"},
      {masked_frame(0x80, "x"), "a fragment continues no message"},
      {masked_frame(0x02, "x") + masked_frame(0x82, "x"), "a message begins inside another"},
      {masked_frame(0x09, "x"), "a control frame is fragmented"},
      {masked_frame(0x89, std::string(126, 'x')), "a control frame is too long"},
  };
  for (const auto& [bytes, why] : faults) {
    CHECK(frames_in(bytes) == FrameSteps{{FrameStep::kFault, why}});
  }
}

}  // namespace holdfast::daemon::http
