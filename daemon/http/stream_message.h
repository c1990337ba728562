// What a client sends on a stream (docs/http.md): "ID METHOD TARGET\nBODY", "ID CANCEL\n" or
// "0 PING\n".
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "daemon/http/message.h"

namespace holdfast::daemon::http {

// A message that is cut to this size still exceeds the limit on its line or on its body.
constexpr size_t kKeptStreamMessageBytes = kMaxHeadBytes + kMaxBodyBytes + 2;

struct StreamMessage {
  enum class Kind : uint8_t { kRequest, kTooLarge, kCancel, kPing };

  Kind kind = Kind::kRequest;
  uint64_t id = 0;
  Request request = {};  // only the method, the path, the query and the body
};

// Returns nothing if the message has none of the three forms.
std::optional<StreamMessage> parse_stream_message(std::string_view message);

}  // namespace holdfast::daemon::http
