// Feeds bytes to the WebSocket reader in pieces, as a connection does.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "daemon/http/websocket.h"

namespace holdfast::daemon::http {

// Each step other than kNeedsMore, with its payload or fault.
using FrameSteps = std::vector<std::pair<FrameReader::Step, std::string>>;

inline FrameSteps read_frames_in_pieces(std::string_view bytes, size_t piece_bytes,
                                        size_t max_message_bytes) {
  using Step = FrameReader::Step;
  FrameReader reader(max_message_bytes);
  FrameSteps steps;
  std::vector<char> buffer;
  while (!bytes.empty()) {
    const std::string_view piece = bytes.substr(0, piece_bytes);
    bytes.remove_prefix(piece.size());
    buffer.insert(buffer.end(), piece.begin(), piece.end());
    buffer.shrink_to_fit();  // so that a sanitizer notices a read beyond the input
    std::string_view input(buffer.data(), buffer.size());
    for (Step step = reader.feed(input); step != Step::kNeedsMore; step = reader.feed(input)) {
      if (step == Step::kFault) {
        steps.emplace_back(step, reader.fault());
        return steps;
      }
      steps.emplace_back(step, step == Step::kMessage ? reader.take_message() : reader.control());
    }
    buffer.erase(buffer.begin(), buffer.end() - static_cast<std::ptrdiff_t>(input.size()));
  }
  return steps;
}

}  // namespace holdfast::daemon::http
