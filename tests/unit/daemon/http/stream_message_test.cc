// The messages that a client sends on a stream.
#include "daemon/http/stream_message.h"

#include <doctest/doctest.h>

namespace holdfast::daemon::http {

TEST_CASE("stream messages: a request has a line and a body") {
  const StreamMessage message =
      parse_stream_message("7 POST /v1/a?b=c?d\n{\n}").value_or(StreamMessage{});
  CHECK(message.kind == StreamMessage::Kind::kRequest);
  CHECK(message.id == 7);
  CHECK(message.request ==
        Request{.method = "POST", .path = "/v1/a", .query = "b=c?d", .body = "{\n}"});
}

TEST_CASE("stream messages: only a ping has the ID 0") {
  CHECK(parse_stream_message("0 PING\n").value_or(StreamMessage{}).kind ==
        StreamMessage::Kind::kPing);
  CHECK(parse_stream_message("3 CANCEL\n").value_or(StreamMessage{}).kind ==
        StreamMessage::Kind::kCancel);
  for (const char* wrong : {"", "\n", "1 PING\n", "0 CANCEL\n", "0 GET /\n", "-1 GET /\n",
                            "1x GET /\n", "18446744073709551616 GET /\n", "1 GET\n", "1  /\n"}) {
    CHECK_MESSAGE(!parse_stream_message(wrong), wrong);
  }
}

TEST_CASE("stream messages: a request that was cut is too large, wherever it was cut") {
  const std::string line = "1 POST /" + std::string(kMaxHeadBytes - 8, 'p');
  const std::string largest = line + "\n" + std::string(kMaxBodyBytes, 'b');
  CHECK(parse_stream_message(largest).value_or(StreamMessage{}).request.body.size() ==
        kMaxBodyBytes);
  for (const std::string& text : {largest + "more", line + "p" + largest, "1 GET /\n" + largest}) {
    const auto message = parse_stream_message(text.substr(0, kKeptStreamMessageBytes));
    CHECK(message.value_or(StreamMessage{}).kind == StreamMessage::Kind::kTooLarge);
  }
}

}  // namespace holdfast::daemon::http
