// Cap'n Proto's two-party network straight on a BufferedStream.
//
// capnp::TwoPartyVatNetwork sends each message through a chain of promises and reads it in two
// steps. Here send() copies the message into the stream's queue, and a message is taken out of the
// read buffer as soon as it is complete; what is queued is one number, the stream's. With 64 calls
// at once that saves a third or more of a call's processor time (./dev bench --micro).
//
// Beside the RPC's messages, and in order with them, either side may tell something one way, which
// costs a message and nothing else: no Return, no Finish, no promise. On the wire that is a word of
// ones, with which no message can begin, before the message.
#pragma once

#include <capnp/rpc-twoparty.h>

#include <functional>
#include <unordered_set>

#include "rpc/net/buffered_stream.h"

namespace holdfast::rpc {

class MessageNetwork final : public capnp::TwoPartyVatNetworkBase,
                             private capnp::TwoPartyVatNetworkBase::Connection,
                             private BufferedStream::Sink {
 public:
  // The stream must outlive the network.
  MessageNetwork(BufferedStream& stream, capnp::rpc::twoparty::Side side, size_t max_frame_bytes);
  ~MessageNetwork() noexcept(false);
  KJ_DISALLOW_COPY(MessageNetwork);

  // Resolves when the RPC system has let go of the connection, whoever ended it.
  kj::Promise<void> on_disconnect() { return disconnected_.when_set(); }
  Latch& disconnected() { return disconnected_; }
  // A message whose frame is larger ends the connection; so does garbage.
  void set_max_frame_bytes(size_t bytes) { max_frame_bytes_ = bytes; }
  // Reads no further message above kMaxUnreadAnswerBytes: who doesn't read answers, asks no
  // more. Only one end of a connection may do so, or both could wait for each other.
  void set_pause_when_congested() { pause_when_congested_ = true; }
  // Calls and bootstraps received that still need a Finish. The RPC system keeps something for
  // each, also when it was answered long ago; one more than `calls` ends the connection.
  void set_max_open_calls(size_t calls) { max_open_calls_ = calls; }
  // The size of the message that was too large, if one ended the connection; else 0.
  size_t refused_bytes() const { return refused_bytes_; }
  uint64_t messages_received() const { return messages_received_; }

  BufferedStream& stream() { return stream_; }
  // Queues a message that has no answer.
  void tell(capnp::MessageBuilder& message);
  // Takes what the other side tells, which is garbage as long as nobody does. The message is gone
  // when this returns; what it throws ends the connection. Not to be called from within.
  using OnTold = std::function<void(capnp::MessageReader& message)>;
  void set_on_told(OnTold on_told) { on_told_ = std::move(on_told); }
  bool takes_told() const { return on_told_ != nullptr; }
  // Reads no further message meanwhile. It goes on in a later event, not within this call.
  void set_paused(bool paused);

  // capnp::VatNetwork
  kj::Maybe<kj::Own<capnp::TwoPartyVatNetworkBase::Connection>> connect(
      capnp::rpc::twoparty::VatId::Reader ref) override;
  kj::Promise<kj::Own<capnp::TwoPartyVatNetworkBase::Connection>> accept() override;

 private:
  class Outgoing;
  class Incoming;
  class Receive;
  using MaybeMessage = kj::Maybe<kj::Own<capnp::IncomingRpcMessage>>;

  // Counts the references that the RPC system holds to the connection, which is this object.
  class References final : public kj::Disposer {
   public:
    explicit References(Latch& none_left) : none_left_(none_left) {}
    void add() { ++count_; }

   private:
    void disposeImpl(void*) const override {
      if (--count_ == 0) none_left_.set();
    }
    Latch& none_left_;
    mutable size_t count_ = 0;
  };

  // capnp::VatNetwork::Connection
  kj::Own<capnp::RpcFlowController> newStream() override;
  capnp::rpc::twoparty::VatId::Reader getPeerVatId() override;
  kj::Own<capnp::OutgoingRpcMessage> newOutgoingMessage(uint first_segment_words) override;
  kj::Promise<MaybeMessage> receiveIncomingMessage() override;
  kj::Promise<void> shutdown() override;

  void on_stream_changed() override;
  void read_on_later();
  // Takes the next message, or the end of the stream, into `message`, and what was told before it.
  // False: it is not there yet. Throws on garbage, and on an error of the stream.
  bool take_message(MaybeMessage& message);
  // The next message as it lies in the stream's input, its mark included; empty: it is incomplete.
  kj::ArrayPtr<const capnp::word> next_frame();
  void queue_frame(kj::ArrayPtr<const kj::ArrayPtr<const capnp::word>> segments, bool is_told);
  void count_call(capnp::IncomingRpcMessage& message);
  void count_answer(capnp::AnyPointer::Reader message);
  kj::Own<capnp::TwoPartyVatNetworkBase::Connection> as_connection();

  BufferedStream& stream_;
  const capnp::rpc::twoparty::Side side_;
  size_t max_frame_bytes_;
  size_t max_open_calls_ = ~size_t{0};
  std::unordered_set<uint32_t> open_calls_;  // by the ids of their questions
  size_t refused_bytes_ = 0;
  bool pause_when_congested_ = false;
  bool paused_ = false;
  bool is_writing_ = false;
  bool reads_on_later_ = false;  // by reading_on_
  bool accepted_ = false;
  bool shut_down_ = false;
  uint64_t messages_received_ = 0;
  OnTold on_told_;
  Receive* receive_ = nullptr;  // the pending receiveIncomingMessage()
  capnp::MallocMessageBuilder peer_vat_id_;
  Latch disconnected_;
  References references_{disconnected_};
  kj::Promise<void> reading_on_ = nullptr;
};

}  // namespace holdfast::rpc
