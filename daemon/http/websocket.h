// The server's side of WebSocket (RFC 6455), without extensions: the handshake and the frames.
//
// Beast's implementation needs an Asio event loop, and conda-forge has no other library.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast::daemon::http {

enum class Opcode : uint8_t {
  kContinuation = 0,
  kText = 1,
  kBinary = 2,
  kClose = 8,
  kPing = 9,
  kPong = 10,
};

// The value of Sec-WebSocket-Accept for this Sec-WebSocket-Key.
std::string websocket_accept(std::string_view key);

// The bytes that precede the payload of a complete, unmasked frame.
std::string frame_head(Opcode opcode, size_t payload_bytes);

// Reassembles a client's messages. The result doesn't depend on how the input is split.
class FrameReader {
 public:
  enum class Step : uint8_t { kNeedsMore, kMessage, kPing, kClose, kFault };

  // Of a longer message, only the first `max_message_bytes` are kept.
  explicit FrameReader(size_t max_message_bytes) : max_message_bytes_(max_message_bytes) {}

  // Consumes bytes from the front of `input`. The caller passes the remainder again, followed by
  // any new data. After kFault, the rest of the input can't be read.
  Step feed(std::string_view& input);

  std::string take_message();                              // after kMessage
  const std::string& control() const { return control_; }  // the payload, after kPing or kClose
  std::string_view fault() const { return fault_; }        // after kFault

 private:
  struct Frame {
    Opcode opcode = Opcode::kContinuation;
    bool is_final = false;
    std::array<char, 4> mask{};
    uint64_t size = 0;
    uint64_t read = 0;

    bool is_control() const { return opcode >= Opcode::kClose; }
  };

  bool read_head(std::string_view& input);
  std::string_view fault_in_frame() const;
  void read_payload(std::string_view& input);

  const size_t max_message_bytes_;
  Frame frame_;
  bool is_in_frame_ = false;
  bool is_in_message_ = false;
  std::string message_, control_;
  std::string_view fault_;
};

}  // namespace holdfast::daemon::http
