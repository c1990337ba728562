#include "daemon/http/stream_message.h"

#include <algorithm>
#include <charconv>

namespace holdfast::daemon::http {
namespace {

// Removes the text up to and including the separator, and returns it without the separator.
std::string_view take_until(std::string_view& text, char separator) {
  const std::string_view taken = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(text.size(), taken.size() + 1));
  return taken;
}

}  // namespace

std::optional<StreamMessage> parse_stream_message(std::string_view message) {
  using Kind = StreamMessage::Kind;
  std::string_view body = message;
  std::string_view line = take_until(body, '\n');
  const bool is_too_large = line.size() > kMaxHeadBytes || body.size() > kMaxBodyBytes;
  const std::string_view number = take_until(line, ' ');
  const std::string_view method = take_until(line, ' ');

  uint64_t id = 0;
  const auto [end, error] = std::from_chars(number.data(), number.data() + number.size(), id);
  if (error != std::errc() || end != number.data() + number.size()) return std::nullopt;
  if ((id == 0) != (method == "PING")) return std::nullopt;
  if (method == "PING") return StreamMessage{Kind::kPing};
  if (method == "CANCEL") return StreamMessage{Kind::kCancel, id};
  if (method.empty() || line.empty()) return std::nullopt;
  if (is_too_large) return StreamMessage{Kind::kTooLarge, id};

  StreamMessage parsed{Kind::kRequest, id};
  parsed.request.method = method;
  parsed.request.path = take_until(line, '?');
  parsed.request.query = line;
  parsed.request.body = body;
  return parsed;
}

}  // namespace holdfast::daemon::http
