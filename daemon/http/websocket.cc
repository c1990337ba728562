#include "daemon/http/websocket.h"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include <algorithm>
#include <utility>

namespace holdfast::daemon::http {
namespace {

// The first byte of a frame.
constexpr uint8_t kFinalBit = 0x80, kReservedBits = 0x70, kOpcodeBits = 0x0f;
// The second byte. Two of its lengths announce that the real length follows.
constexpr uint8_t kMaskedBit = 0x80, kLengthBits = 0x7f;
constexpr uint8_t kLongestShortLength = 125, kLengthInTwoBytes = 126, kLengthInEightBytes = 127;

size_t extended_length_bytes(uint8_t length) {
  return length == kLengthInEightBytes ? 8 : length == kLengthInTwoBytes ? 2 : 0;
}

}  // namespace

std::string websocket_accept(std::string_view key) {
  const std::string text = std::string(key) + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  SHA1(reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest.data());
  std::array<unsigned char, 2 * SHA_DIGEST_LENGTH> encoded{};
  const int size = EVP_EncodeBlock(encoded.data(), digest.data(), SHA_DIGEST_LENGTH);
  return {encoded.begin(), encoded.begin() + size};
}

std::string frame_head(Opcode opcode, size_t payload_bytes) {
  uint8_t length = payload_bytes > UINT16_MAX ? kLengthInEightBytes : kLengthInTwoBytes;
  if (payload_bytes <= kLongestShortLength) length = static_cast<uint8_t>(payload_bytes);
  std::string head{static_cast<char>(kFinalBit | std::to_underlying(opcode)),
                   static_cast<char>(length)};
  for (size_t left = extended_length_bytes(length); left > 0; --left) {
    head += static_cast<char>(uint64_t{payload_bytes} >> (8 * (left - 1)));
  }
  return head;
}

FrameReader::Step FrameReader::feed(std::string_view& input) {
  for (;;) {
    if (!is_in_frame_ && !read_head(input)) return fault_.empty() ? Step::kNeedsMore : Step::kFault;
    read_payload(input);
    if (frame_.read < frame_.size) return Step::kNeedsMore;
    is_in_frame_ = false;
    if (frame_.opcode == Opcode::kPing) return Step::kPing;
    if (frame_.opcode == Opcode::kClose) return Step::kClose;
    if (frame_.opcode == Opcode::kPong) continue;
    is_in_message_ = !frame_.is_final;
    if (frame_.is_final) return Step::kMessage;
  }
}

std::string FrameReader::take_message() {
  return std::exchange(message_, {});
}

// Returns false if the head is incomplete or invalid.
bool FrameReader::read_head(std::string_view& input) {
  if (input.size() < 2) return false;
  const auto first = static_cast<uint8_t>(input[0]), second = static_cast<uint8_t>(input[1]);
  if ((first & kReservedBits) != 0) fault_ = "a frame has a reserved bit";
  if ((second & kMaskedBit) == 0) fault_ = "a frame isn't masked";
  const uint8_t length = second & kLengthBits;
  const size_t mask_at = 2 + extended_length_bytes(length);
  if (!fault_.empty() || input.size() < mask_at + frame_.mask.size()) return false;

  frame_ = {.opcode = static_cast<Opcode>(first & kOpcodeBits),
            .is_final = (first & kFinalBit) != 0,
            .size = length <= kLongestShortLength ? length : 0U};
  for (const char byte : input.substr(2, mask_at - 2)) {
    frame_.size = frame_.size << 8 | static_cast<uint8_t>(byte);
  }
  input.copy(frame_.mask.data(), frame_.mask.size(), mask_at);
  input.remove_prefix(mask_at + frame_.mask.size());
  control_.clear();
  fault_ = fault_in_frame();
  is_in_frame_ = fault_.empty();
  return is_in_frame_;
}

std::string_view FrameReader::fault_in_frame() const {
  switch (frame_.opcode) {
    case Opcode::kContinuation: return is_in_message_ ? "" : "a fragment continues no message";
    case Opcode::kText:
    case Opcode::kBinary: return is_in_message_ ? "a message begins inside another" : "";
    case Opcode::kClose:
    case Opcode::kPing:
    case Opcode::kPong:
      if (!frame_.is_final) return "a control frame is fragmented";
      return frame_.size > kLongestShortLength ? "a control frame is too long" : "";
  }
  return "a frame has an unknown opcode";
}

void FrameReader::read_payload(std::string_view& input) {
  const size_t arrived = std::min<uint64_t>(input.size(), frame_.size - frame_.read);
  std::string& into = frame_.is_control() ? control_ : message_;
  const size_t begin = into.size();
  const size_t kept = frame_.is_control() ? arrived : std::min(arrived, max_message_bytes_ - begin);
  into.append(input.substr(0, kept));
  for (size_t i = 0; i < kept; ++i) {
    into[begin + i] = static_cast<char>(input[i] ^ frame_.mask[(frame_.read + i) % 4]);
  }
  frame_.read += arrived;
  input.remove_prefix(arrived);
}

}  // namespace holdfast::daemon::http
