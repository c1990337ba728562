#include "daemon/http/stream.h"

#include <fmt/compile.h>
#include <fmt/format.h>

#include <optional>
#include <string>
#include <unordered_map>
#include <utility>

#include "daemon/http/query.h"
#include "daemon/http/stream_message.h"
#include "daemon/http/websocket.h"

namespace holdfast::daemon::http {
namespace {

// How often a stream is checked for idleness, a ban and the expiry of its certificate.
constexpr int64_t kReviewStreamEveryMs = 10'000;
constexpr auto kAwaitClientsClose = 1 * kj::SECONDS;

enum class CloseCode : uint16_t { kNormal = 1000, kProtocolError = 1002, kPolicyViolation = 1008 };

// The payload of a close frame.
std::string closing(CloseCode code, std::string_view reason) {
  const uint16_t number = std::to_underlying(code);
  return std::string{static_cast<char>(number >> 8), static_cast<char>(number)}.append(reason);
}

std::string json_of(const NodeState& state) {
  rpc::JsonWriter out;
  out.begin_object().text("cell", fmt::format("{:016x}", state.cell)).count("node", state.node);
  out.count("leader", state.leader).count("ballot", state.ballot).count("members", state.members);
  return out.flag("retire", state.retire).end_object().take();
}

class Stream final : private rpc::BufferedStream::Sink {
 public:
  Stream(kj::Timer& timer, StartQueue& starts, rpc::BufferedStream& connection, StreamSite site)
      : timer_(timer),
        connection_(connection),
        site_(std::move(site)),
        renewals_(*this, starts, StartQueue::Priority::kRenewal, kMaxStreamRenewalBytes),
        others_(*this, starts, StartQueue::Priority::kOther, kMaxStreamRequestBytes) {
    connection_.set_sink(this);
  }
  ~Stream() noexcept(false) { connection_.set_sink(nullptr); }
  KJ_DISALLOW_COPY(Stream);

  kj::Promise<void> run() {
    send_state(site_.state());
    return read().exclusiveJoin(review()).then([this] { return close(); });
  }

 private:
  // The pending requests of one priority.
  struct Group {
    Group(Stream& stream, StartQueue& starts, StartQueue::Priority priority, size_t limit)
        : lane(
              starts, priority, [&stream](uint64_t id) { stream.start(id); },
              [&stream] { return stream.connection_.congested(); }),
          max_bytes(limit) {}

    StartQueue::Lane lane;
    const size_t max_bytes;
    size_t requests = 0;
    size_t bytes = 0;
  };

  struct Pending {
    Group& group;
    size_t bytes;
    Request request;                               // until it starts
    std::optional<StartQueue::Lane::Place> place;  // likewise
    kj::Promise<void> running = nullptr;
  };

  // -- input --------------------------------------------------------------------------------------

  void on_stream_changed() override {
    if (changed_.get() != nullptr) changed_->fulfill();
  }
  kj::Promise<void> when_changed() {
    auto pair = kj::newPromiseAndFulfiller<void>();
    changed_ = kj::mv(pair.fulfiller);
    return kj::mv(pair.promise);
  }

  kj::Promise<void> read() {
    const auto bytes = connection_.input().asChars();
    std::string_view input(bytes.begin(), bytes.size());
    // Read nothing more while the client isn't reading its responses.
    while (!connection_.congested() && !closing_ && read_frame(input)) {
    }
    connection_.consume(bytes.size() - input.size());
    if (closing_ || connection_.input_ended()) return kj::READY_NOW;
    if (std::exchange(owes_state_, false)) send_state(site_.state());
    renewals_.lane.resume();
    others_.lane.resume();
    return when_changed().then([this] { return read(); });
  }

  // Returns false if more input is needed.
  bool read_frame(std::string_view& input) {
    using Step = FrameReader::Step;
    switch (frames_.feed(input)) {
      case Step::kNeedsMore: return false;
      case Step::kMessage: receive(frames_.take_message()); break;
      case Step::kPing: send_frame(Opcode::kPong, {}, frames_.control()); break;
      case Step::kClose: closing_ = closing(CloseCode::kNormal, {}); break;
      case Step::kFault: closing_ = closing(CloseCode::kProtocolError, frames_.fault()); break;
    }
    return true;
  }

  void receive(const std::string& text) {
    using Kind = StreamMessage::Kind;
    heard_at_ = timer_.now();
    std::optional<StreamMessage> message = parse_stream_message(text);
    if (!message) {
      closing_ = closing(CloseCode::kProtocolError,
                         "a message must begin with ID METHOD TARGET, ID CANCEL or 0 PING");
    } else if (message->kind == Kind::kPing) {
      owes_state_ = true;
    } else if (message->kind == Kind::kCancel) {
      forget(message->id);
    } else if (pending_.contains(message->id)) {
      closing_ = closing(CloseCode::kProtocolError, "a pending request already has this ID");
    } else if (message->kind == Kind::kTooLarge) {
      const std::string why = fmt::format("a request's line may have {} bytes, and its body {}",
                                          kMaxHeadBytes, kMaxBodyBytes);
      respond(message->id, error_answer(413, "tooLarge", why));
    } else {
      admit(message->id, std::move(message->request), text.size());
    }
  }

  // -- requests -----------------------------------------------------------------------------------

  void admit(uint64_t id, Request request, size_t bytes) {
    const bool is_renewal = request.path.ends_with("/renew");
    Group& group = is_renewal ? renewals_ : others_;
    if (group.requests == kMaxStreamRequests || group.bytes + bytes > group.max_bytes) {
      return respond(
          id, error_answer(503, "resourceExhausted", "this stream has too many pending requests"));
    }
    // G11: the client sends no second copy to the same node, so this one waits for a slow leader.
    if (is_renewal) request.timeout_ms = std::to_string(kMaxRenewalTimeoutMs);
    ++group.requests;
    group.bytes += bytes;
    pending_.emplace(id, Pending{group, bytes, std::move(request), group.lane.add(id)});
  }

  void start(uint64_t id) {
    Pending& pending = pending_.at(id);
    pending.place.reset();
    pending.request.host = site_.opening.host;
    pending.request.user_agent = site_.opening.user_agent;
    pending.request.content_type = "application/json";
    auto answered = kj::evalNow([&] { return site_.answer(std::move(pending.request)); });
    auto finished = answered.then([this, id, &pending](Answer&& answer) {
      respond(id, answer);
      finished_ = kj::mv(pending.running);  // a promise must not destroy itself
      forget(id);
    });
    pending.running =
        finished.eagerlyEvaluate([this](kj::Exception&& bug) { connection_.fail(kj::mv(bug)); });
  }

  // Cancels the request, unless it has finished.
  void forget(uint64_t id) {
    const auto found = pending_.extract(id);
    if (!found) return;
    const Pending& pending = found.mapped();
    if (pending.place) pending.group.lane.remove(*pending.place);
    --pending.group.requests;
    pending.group.bytes -= pending.bytes;
  }

  // -- output -------------------------------------------------------------------------------------

  void respond(uint64_t id, const Answer& answer) {
    send_changed_state();  // the client must know which cell this response comes from
    send_frame(Opcode::kBinary, fmt::format(FMT_COMPILE("{} {}\n"), id, answer.status),
               answer.body);
  }

  void send_changed_state() {
    if (const NodeState state = site_.state(); state != sent_state_) send_state(state);
  }

  void send_state(const NodeState& state) {
    sent_state_ = state;
    send_frame(Opcode::kBinary, "0 200\n", json_of(state));
  }

  void send_frame(Opcode opcode, std::string_view line, std::string_view body) {
    const std::string head = frame_head(opcode, line.size() + body.size()).append(line);
    connection_.queue(head.data(), head.size());
    if (!body.empty()) connection_.queue(body.data(), body.size());
  }

  // -- the stream's end ---------------------------------------------------------------------------

  // Reports each change of the state. Resolves when the node wants to close the stream.
  kj::Promise<void> review() {
    return site_.when_news(kReviewStreamEveryMs).then([this]() -> kj::Promise<void> {
      const bool was_rejected = sent_state_.node == 0;
      send_changed_state();
      if (was_rejected && sent_state_.node == 0) {
        closing_ = closing(CloseCode::kPolicyViolation, "the node rejects this caller");
      } else if (timer_.now() - heard_at_ >= kIdleConnectionMs * kj::MILLISECONDS) {
        closing_ = closing(CloseCode::kNormal, "the stream is idle");
      }
      if (closing_) return kj::READY_NOW;
      return review();
    });
  }

  kj::Promise<void> close() {
    while (!pending_.empty()) forget(pending_.begin()->first);
    if (!closing_ || connection_.failed()) return kj::READY_NOW;
    send_frame(Opcode::kClose, {}, *closing_);
    connection_.shutdownWrite();
    return discard_input().exclusiveJoin(timer_.afterDelay(kAwaitClientsClose));
  }

  // Closing a socket with unread input sends a reset, which could lose the close frame.
  kj::Promise<void> discard_input() {
    connection_.consume(connection_.input().size());
    if (connection_.input_ended()) return kj::READY_NOW;
    return when_changed().then([this] { return discard_input(); });
  }

  kj::Timer& timer_;
  rpc::BufferedStream& connection_;
  const StreamSite site_;
  FrameReader frames_{kKeptStreamMessageBytes};
  kj::TimePoint heard_at_ = timer_.now();  // when the latest message was complete
  NodeState sent_state_;
  bool owes_state_ = false;             // one state answers all pings that were read together
  std::optional<std::string> closing_;  // the close frame's payload, once the stream must end
  kj::Own<kj::PromiseFulfiller<void>> changed_;
  Group renewals_, others_;
  std::unordered_map<uint64_t, Pending> pending_;
  kj::Promise<void> finished_ = nullptr;
};

}  // namespace

kj::Promise<Outcome> get_stream(Exchange& exchange) {
  const Request& request = exchange.request();
  const Query none(request.query, {});
  // A browser lets any page open a WebSocket to any host, and marks that only with Origin.
  if (request.has_origin) {
    return Outcome(error_answer(403, "permissionDenied",
                                "a web page may not open a stream: send the request without an "
                                "Origin header"));
  }
  if (request.websocket_key.empty()) {
    return Outcome(error_answer(400, "invalidArgument",
                                "this route needs a WebSocket of version 13: a proxy must forward "
                                "the headers Upgrade and Connection"));
  }
  return Outcome(Answer{.status = kSwitchingProtocols,
                        .header = "Upgrade: websocket\r\nConnection: Upgrade\r\n"
                                  "Sec-WebSocket-Accept: " +
                                  websocket_accept(request.websocket_key)});
}

kj::Promise<void> serve_stream(kj::Timer& timer, StartQueue& starts,
                               rpc::BufferedStream& connection, StreamSite site) {
  auto stream = kj::heap<Stream>(timer, starts, connection, std::move(site));
  auto served = stream->run();
  return served.attach(kj::mv(stream));
}

}  // namespace holdfast::daemon::http
