#include "rpc/net/message_network.h"

#include <capnp/message.h>
#include <capnp/rpc.capnp.h>
#include <capnp/serialize.h>
#include <kj/debug.h>

#include <cstring>
#include <utility>
#include <vector>

#include "rpc/limits.h"

namespace holdfast::rpc {

namespace {

using capnp::word;

// As Cap'n Proto's own readers have it.
constexpr uint32_t kMaxSegments = 512;
// Before a message that is told one way: a message of 2^32 segments would begin like this.
constexpr uint64_t kToldMark = ~uint64_t{0};

bool is_told_mark(const word& first) {
  return std::memcmp(&first, &kToldMark, sizeof kToldMark) == 0;
}

capnp::ReaderOptions reader_options() {
  capnp::ReaderOptions options;
  options.traversalLimitInWords = kTraversalBytes / sizeof(word);
  options.nestingLimit = kNestingLimit;
  return options;
}

// The exception that a message carries, or a default one.
capnp::rpc::Exception::Reader exception_in(capnp::rpc::Message::Reader message) {
  if (message.isAbort()) return message.getAbort();
  if (message.isReturn() && message.getReturn().isException()) {
    return message.getReturn().getException();
  }
  if (message.isResolve() && message.getResolve().isException()) {
    return message.getResolve().getException();
  }
  return {};
}

// Cap'n Proto copies a remote exception's type unchecked. Before 1.5, printing that exception uses
// the type as an index into a table of four names, which can crash the process.
void check_exception_type(capnp::IncomingRpcMessage& message) {
  const auto type = exception_in(message.getBody().getAs<capnp::rpc::Message>()).getType();
  const bool is_known = type <= capnp::rpc::Exception::Type::UNIMPLEMENTED;
  KJ_REQUIRE(is_known, "the message has an exception of an unknown type");
}

}  // namespace

class MessageNetwork::Outgoing final : public capnp::OutgoingRpcMessage {
 public:
  Outgoing(MessageNetwork& network, uint first_segment_words)
      : network_(network), message_(first_segment(first_segment_words)) {}

  capnp::AnyPointer::Builder getBody() override { return message_.getRoot<capnp::AnyPointer>(); }
  void setFds(kj::Array<int>) override {}
  size_t sizeInWords() override { return message_.sizeInWords(); }

  // What this throws reaches the caller of the RPC.
  void send() override {
    network_.queue_frame(message_.getSegmentsForOutput(), false);
    network_.count_answer(getBody().asReader());
  }

 private:
  // Most messages fit: with Cap'n Proto's own default each of them would allocate and zero 8 KiB.
  static constexpr uint kInlineWords = 96;

  // The segment that the message starts in: in this object, or allocated if it is known to be
  // larger.
  kj::ArrayPtr<word> first_segment(uint words) {
    if (words <= kInlineWords) return inline_;
    large_ = kj::heapArray<word>(words);
    std::memset(large_.begin(), 0, large_.asBytes().size());
    return large_;
  }

  MessageNetwork& network_;
  word inline_[kInlineWords] = {};  // zero, as MallocMessageBuilder wants it
  kj::Array<word> large_;
  capnp::MallocMessageBuilder message_;
};

class MessageNetwork::Incoming final : public capnp::IncomingRpcMessage {
 public:
  explicit Incoming(kj::Array<word> words)
      : words_(kj::mv(words)), reader_(words_, reader_options()) {}

  capnp::AnyPointer::Reader getBody() override { return reader_.getRoot<capnp::AnyPointer>(); }
  kj::ArrayPtr<kj::AutoCloseFd> getAttachedFds() override { return nullptr; }
  size_t sizeInWords() override { return words_.size(); }

 private:
  kj::Array<word> words_;
  capnp::FlatArrayMessageReader reader_;
};

// The promise of the next message. Dropped, it leaves the message where it is.
class MessageNetwork::Receive {
 public:
  Receive(kj::PromiseFulfiller<MaybeMessage>& fulfiller, MessageNetwork& network)
      : fulfiller_(fulfiller), network_(network) {
    network_.receive_ = this;
  }
  ~Receive() {
    if (network_.receive_ == this) network_.receive_ = nullptr;
  }
  Receive(const Receive&) = delete;
  Receive& operator=(const Receive&) = delete;

  kj::PromiseFulfiller<MaybeMessage>& fulfiller() { return fulfiller_; }

 private:
  kj::PromiseFulfiller<MaybeMessage>& fulfiller_;
  MessageNetwork& network_;
};

MessageNetwork::MessageNetwork(BufferedStream& stream, capnp::rpc::twoparty::Side side,
                               size_t max_frame_bytes)
    : stream_(stream), side_(side), max_frame_bytes_(max_frame_bytes), peer_vat_id_(4) {
  peer_vat_id_.initRoot<capnp::rpc::twoparty::VatId>().setSide(
      side == capnp::rpc::twoparty::Side::CLIENT ? capnp::rpc::twoparty::Side::SERVER
                                                 : capnp::rpc::twoparty::Side::CLIENT);
  stream_.set_sink(this);
}

MessageNetwork::~MessageNetwork() noexcept(false) {
  stream_.set_sink(nullptr);
}

kj::Own<capnp::TwoPartyVatNetworkBase::Connection> MessageNetwork::as_connection() {
  references_.add();
  return kj::Own<capnp::TwoPartyVatNetworkBase::Connection>(this, references_);
}

kj::Maybe<kj::Own<capnp::TwoPartyVatNetworkBase::Connection>> MessageNetwork::connect(
    capnp::rpc::twoparty::VatId::Reader ref) {
  if (ref.getSide() == side_) return nullptr;
  return as_connection();
}

kj::Promise<kj::Own<capnp::TwoPartyVatNetworkBase::Connection>> MessageNetwork::accept() {
  if (side_ == capnp::rpc::twoparty::Side::SERVER && !accepted_) {
    accepted_ = true;
    return as_connection();
  }
  return kj::NEVER_DONE;  // there is only the one connection
}

kj::Own<capnp::RpcFlowController> MessageNetwork::newStream() {
  return capnp::RpcFlowController::newFixedWindowController(kWriteWatermarkBytes);
}

capnp::rpc::twoparty::VatId::Reader MessageNetwork::getPeerVatId() {
  return peer_vat_id_.getRoot<capnp::rpc::twoparty::VatId>();
}

kj::Own<capnp::OutgoingRpcMessage> MessageNetwork::newOutgoingMessage(uint first_segment_words) {
  return kj::heap<Outgoing>(*this, first_segment_words);
}

kj::Promise<MessageNetwork::MaybeMessage> MessageNetwork::receiveIncomingMessage() {
  // The first call comes from a constructor of the RPC system. If bad bytes are here already, an
  // exception there would end the connection without the word of why.
  return kj::evalNow([this]() -> kj::Promise<MaybeMessage> {
    MaybeMessage message;
    if (take_message(message)) return kj::mv(message);
    return kj::newAdaptedPromise<MaybeMessage, Receive>(*this);
  });
}

void MessageNetwork::on_stream_changed() {
  if (receive_ == nullptr) return;
  // A write may end a congestion. Whoever writes must not be told something in the middle of that.
  if (is_writing_) return read_on_later();
  auto& fulfiller = receive_->fulfiller();
  KJ_IF_MAYBE (error, kj::runCatchingExceptions([&]() {
                 MaybeMessage message;
                 if (take_message(message)) {
                   receive_ = nullptr;
                   fulfiller.fulfill(kj::mv(message));
                 }
               })) {
    receive_ = nullptr;
    fulfiller.reject(kj::mv(*error));
  }
}

void MessageNetwork::set_paused(bool paused) {
  if (std::exchange(paused_, paused) && !paused) read_on_later();
}

void MessageNetwork::read_on_later() {
  if (std::exchange(reads_on_later_, true)) return;
  reading_on_ = kj::evalLater([this] {
                  on_stream_changed();
                  reads_on_later_ = false;
                }).eagerlyEvaluate(nullptr);
}

bool MessageNetwork::take_message(MaybeMessage& message) {
  for (;;) {
    if (stream_.failed()) kj::throwFatalException(kj::cp(stream_.error()));
    if (pause_when_congested_ && stream_.queued_bytes() > kMaxUnreadAnswerBytes) return false;
    if (paused_ && !stream_.input_ended()) return false;
    const auto frame = next_frame();
    if (frame.size() == 0) {
      if (!stream_.input_ended()) return false;
      if (stream_.input().size() == 0) return true;  // the end of the stream, between messages
      kj::throwFatalException(
          KJ_EXCEPTION(DISCONNECTED, "the connection was closed in the middle of a message"));
    }
    ++messages_received_;
    if (is_told_mark(frame[0])) {
      capnp::FlatArrayMessageReader told(frame.slice(1, frame.size()), reader_options());
      on_told_(told);
      stream_.consume(frame.asBytes().size());
      continue;
    }
    auto copy = kj::heapArray<word>(frame.size());
    std::memcpy(copy.begin(), frame.begin(), frame.asBytes().size());
    stream_.consume(copy.asBytes().size());
    auto incoming = kj::heap<Incoming>(kj::mv(copy));
    check_exception_type(*incoming);
    count_call(*incoming);
    message = kj::Own<capnp::IncomingRpcMessage>(kj::mv(incoming));
    return true;
  }
}

kj::ArrayPtr<const word> MessageNetwork::next_frame() {
  const auto input = stream_.input();
  // Aligned: nothing but whole words was ever consumed.
  const auto words =
      kj::arrayPtr(reinterpret_cast<const word*>(input.begin()), input.size() / sizeof(word));
  const size_t mark = words.size() > 0 && on_told_ && is_told_mark(words[0]) ? 1 : 0;
  if (words.size() <= mark) return nullptr;
  uint32_t last_segment = 0;
  std::memcpy(&last_segment, &words[mark], sizeof last_segment);
  KJ_REQUIRE(last_segment < kMaxSegments, "the data received is not Cap'n Proto RPC");
  // Of the whole message, or of its segment table if that isn't complete yet.
  const size_t expected =
      mark + capnp::expectedSizeInWordsFromPrefix(words.slice(mark, words.size()));
  if (expected > max_frame_bytes_ / sizeof(word)) {
    refused_bytes_ = expected * sizeof(word);
    // The RPC system sends these words to the other side before it hangs up.
    kj::throwFatalException({kj::Exception::Type::FAILED, __FILE__, __LINE__,
                             kj::str("the message is too large: it has ", refused_bytes_,
                                     " bytes, and the limit is ", max_frame_bytes_)});
  }
  if (words.size() >= expected) return words.slice(0, expected);
  stream_.want_input(expected * sizeof(word));
  return nullptr;
}

void MessageNetwork::tell(capnp::MessageBuilder& message) {
  queue_frame(message.getSegmentsForOutput(), true);
}

// The frame of a message: its segments' number less one and sizes, 32 bits each, padded to whole
// words, then the segments.
void MessageNetwork::queue_frame(kj::ArrayPtr<const kj::ArrayPtr<const word>> segments,
                                 bool is_told) {
  constexpr size_t kSmallTable = 16;
  uint32_t small_table[kSmallTable];
  std::vector<uint32_t> large_table;
  const size_t mark = is_told ? sizeof kToldMark / sizeof(uint32_t) : 0;
  const size_t entries = (segments.size() + 2) & ~size_t{1};
  uint32_t* head = small_table;
  if (mark + entries > kSmallTable) {
    large_table.resize(mark + entries);
    head = large_table.data();
  }
  if (is_told) std::memcpy(head, &kToldMark, sizeof kToldMark);
  uint32_t* const table = head + mark;
  table[entries - 1] = 0;
  table[0] = static_cast<uint32_t>(segments.size() - 1);
  size_t bytes = entries * sizeof(uint32_t);
  for (size_t i = 0; i < segments.size(); ++i) {
    table[i + 1] = static_cast<uint32_t>(segments[i].size());
    bytes += segments[i].asBytes().size();
  }
  KJ_REQUIRE(bytes <= kMaxPeerFrameBytes, "the message is too large to be sent", bytes);
  if (shut_down_) return;
  is_writing_ = true;
  KJ_DEFER(is_writing_ = false);
  stream_.queue(head, (mark + entries) * sizeof(uint32_t));
  for (auto segment : segments) {
    stream_.queue(segment.asBytes().begin(), segment.asBytes().size());
  }
}

void MessageNetwork::count_call(capnp::IncomingRpcMessage& message) {
  const auto body = message.getBody().getAs<capnp::rpc::Message>();
  if (body.isCall()) open_calls_.insert(body.getCall().getQuestionId());
  if (body.isBootstrap()) open_calls_.insert(body.getBootstrap().getQuestionId());
  if (body.isFinish()) open_calls_.erase(body.getFinish().getQuestionId());
  KJ_REQUIRE(open_calls_.size() <= max_open_calls_, "too many calls are pending on this connection",
             max_open_calls_);
}

// From Cap'n Proto 1.0 on, an answer without capabilities ends its call by itself. A caller of that
// version sends no Finish then; an older one still does.
void MessageNetwork::count_answer([[maybe_unused]] capnp::AnyPointer::Reader message) {
#if CAPNP_VERSION_MAJOR >= 1
  const auto body = message.getAs<capnp::rpc::Message>();
  if (body.isReturn() && body.getReturn().getNoFinishNeeded()) {
    open_calls_.erase(body.getReturn().getAnswerId());
  }
#endif
}

// The RPC system is done with the connection: it broke, or the other side ended it. Nobody waits
// for what is queued but the word of why, so there is nothing to wait for here either; and this
// must not throw.
kj::Promise<void> MessageNetwork::shutdown() {
  if (!shut_down_ && !stream_.failed()) stream_.shutdownWrite();
  shut_down_ = true;
  return kj::READY_NOW;
}

}  // namespace holdfast::rpc
