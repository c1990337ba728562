#include "daemon/http/connection.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <ctime>
#include <iterator>
#include <utility>

#include "daemon/http/parser.h"

namespace holdfast::daemon::http {
namespace {

// A client that half-closes its connection may still be reading, as netcat does, or may be gone.
// The node can't tell which, so it continues to process the request for this long.
constexpr int64_t kHalfClosedMs = 1'000;
constexpr auto kLookAtQueueEvery = 20 * kj::MILLISECONDS;

std::string_view reason_phrase(unsigned status) {
  switch (status) {
    case 101: return "Switching Protocols";
    case 200: return "OK";
    case 201: return "Created";
    case 204: return "No Content";
    case 400: return "Bad Request";
    case 403: return "Forbidden";
    case 404: return "Not Found";
    case 405: return "Method Not Allowed";
    case 409: return "Conflict";
    case 410: return "Gone";
    case 413: return "Content Too Large";
    case 414: return "URI Too Long";
    case 415: return "Unsupported Media Type";
    case 421: return "Misdirected Request";
    case 423: return "Locked";
    case 429: return "Too Many Requests";
    case 431: return "Request Header Fields Too Large";
    case 501: return "Not Implemented";
    case 503: return "Service Unavailable";
    case 505: return "HTTP Version Not Supported";
    default: return "Internal Server Error";
  }
}

std::string head_of(const Answer& answer, uint64_t cell) {
  thread_local std::pair<std::time_t, std::string> date;
  if (const std::time_t now = std::time(nullptr); now != date.first) {
    date = {now, fmt::format("{:%a, %d %b %Y %H:%M:%S}", fmt::gmtime(now))};
  }
  std::string head;
  head.reserve(256);
  head.append("HTTP/1.1 ").append(std::to_string(answer.status)) += ' ';
  head.append(reason_phrase(answer.status)).append("\r\nDate: ").append(date.second) += " GMT\r\n";
  if (answer.status != 204 && answer.status != kSwitchingProtocols) {
    head.append("Content-Type: ").append(answer.type).append("\r\nContent-Length: ");
    head.append(std::to_string(answer.body.size())) += "\r\n";
  }
  if (cell != 0) fmt::format_to(std::back_inserter(head), "Holdfast-Cell: {:016x}\r\n", cell);
  if (!answer.leader.empty()) head.append("Holdfast-Leader: ").append(answer.leader) += "\r\n";
  if (!answer.header.empty()) head += answer.header + "\r\n";
  if (answer.ends_connection) head += "Connection: close\r\n";
  return std::move(head += "Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n\r\n");
}

class Connection final : private rpc::BufferedStream::Sink {
 public:
  Connection(kj::Timer& timer, rpc::BufferedStream& stream, Site site)
      : timer_(timer), stream_(stream), site_(std::move(site)), parser_(site_.max_body_bytes) {
    stream_.set_sink(this);
  }
  ~Connection() { stream_.set_sink(nullptr); }
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  kj::Promise<void> run() { return next_request().exclusiveJoin(kj::mv(ended_.promise)); }

 private:
  void on_stream_changed() override {
    if (stream_.failed()) ended_.fulfiller->fulfill();
    if (changed_.get() != nullptr) changed_->fulfill();
    watch_for_hang_up();
  }
  kj::Promise<void> when_changed() {
    auto pair = kj::newPromiseAndFulfiller<void>();
    changed_ = kj::mv(pair.fulfiller);
    return kj::mv(pair.promise);
  }
  void end_after(int64_t ms) {
    timeout_ = timer_.afterDelay(ms * kj::MILLISECONDS)
                   .then([this] { ended_.fulfiller->fulfill(); })
                   .eagerlyEvaluate(nullptr);
  }

  kj::Promise<void> next_request() {
    is_arriving_ = sent_continue_ = false;
    end_after(site_.idle_ms);
    return read();
  }

  kj::Promise<void> read() {
    if (stream_.failed()) return kj::READY_NOW;
    // Process no further requests while the client isn't reading its responses.
    if (stream_.congested()) return when_changed().then([this] { return read(); });
    const auto bytes = stream_.input().asChars();
    std::string_view input(bytes.begin(), bytes.size());
    const Parser::Step step = parser_.feed(input);
    stream_.consume(bytes.size() - input.size());
    if (step == Parser::Step::kComplete) return respond(parser_.take());
    if (step == Parser::Step::kFault) {
      Answer refusal = site_.refuse(parser_.fault(), parser_.request());
      refusal.ends_connection = true;
      return send(refusal, parser_.request().method != "HEAD");
    }
    if (stream_.input_ended()) return close();
    if (bytes.size() != 0 && !std::exchange(is_arriving_, true)) end_after(site_.arrival_ms);
    const bool waits_for_us = parser_.has_head() && parser_.request().expects_continue;
    if (waits_for_us && !std::exchange(sent_continue_, true))
      queue("HTTP/1.1 100 Continue\r\n\r\n");
    return when_changed().then([this] { return read(); });
  }

  kj::Promise<void> respond(Request request) {
    timeout_ = nullptr;  // the handler enforces its own timeout
    const bool keeps_alive = request.keeps_alive, wants_body = request.method != "HEAD";
    awaits_hang_up_ = true;
    watch_for_hang_up();
    return site_.answer(std::move(request)).then([this, keeps_alive, wants_body](Answer&& answer) {
      awaits_hang_up_ = false;
      if (answer.status == kSwitchingProtocols) return hand_over(answer);
      answer.ends_connection |= !keeps_alive || site_.must_end();
      return send(answer, wants_body);
    });
  }

  void watch_for_hang_up() {
    if (stream_.input_ended() && std::exchange(awaits_hang_up_, false)) end_after(kHalfClosedMs);
  }

  kj::Promise<void> hand_over(const Answer& answer) {
    queue(head_of(answer, site_.cell()));
    return kj::READY_NOW;
  }

  kj::Promise<void> send(const Answer& answer, bool with_body) {
    if (answer.status == 0) return close();
    queue(head_of(answer, site_.cell()));
    if (with_body) queue(answer.body);
    if (answer.ends_connection) return close();
    if (stream_.input().size() == 0) return next_request();
    // The client has pipelined another request. Yield first, so that other connections are served.
    timeout_ = nullptr;
    return timer_.afterDelay(0 * kj::MILLISECONDS).then([this] { return next_request(); });
  }
  void queue(std::string_view bytes) {
    if (!bytes.empty()) stream_.queue(bytes.data(), bytes.size());
  }

  // Discards input until EOF: closing with unread input sends a reset, which can lose the response.
  kj::Promise<void> close() {
    stream_.shutdownWrite();
    end_after(site_.arrival_ms);
    return drain();
  }
  kj::Promise<void> drain() {
    stream_.consume(stream_.input().size());
    if (!stream_.input_ended()) return when_changed().then([this] { return drain(); });
    stream_.flush();
    if (stream_.queued_bytes() == 0) return kj::READY_NOW;
    return timer_.afterDelay(kLookAtQueueEvery).then([this] { return drain(); });
  }

  kj::Timer& timer_;
  rpc::BufferedStream& stream_;
  const Site site_;
  Parser parser_;
  bool is_arriving_ = false;  // part of a request has been received
  bool sent_continue_ = false;
  bool awaits_hang_up_ = false;  // a handler is running, and the client has not half-closed
  kj::Own<kj::PromiseFulfiller<void>> changed_;
  kj::PromiseFulfillerPair<void> ended_ = kj::newPromiseAndFulfiller<void>();
  kj::Promise<void> timeout_ = nullptr;
};

}  // namespace

kj::Promise<void> serve_connection(kj::Timer& timer, rpc::BufferedStream& stream, Site site) {
  auto connection = kj::heap<Connection>(timer, stream, std::move(site));
  auto served = connection->run();
  return served.attach(kj::mv(connection));
}

}  // namespace holdfast::daemon::http
