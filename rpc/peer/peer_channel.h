// PeerChannel: the messages on one connection between two nodes, after both hellos.
//
// Messages that don't fit the window (send_window.h) wait here, and a long one goes in pieces. They
// keep their order, with two exceptions. Heartbeats and their replies pass all that waits, so the
// leader confirms renewals however much else the link has to carry. And short messages pass fetches
// and snapshots, so a lagging node votes in time.
//
// A peer of an older release sends no receipts. It gets each message whole and at once, and only on
// a connection that this node has dialled.
#pragma once

#include <deque>
#include <functional>
#include <span>
#include <vector>

#include "lockcore/paxos/message.h"
#include "rpc/loop/byte_queue.h"
#include "rpc/net/message_network.h"
#include "rpc/notice.h"
#include "rpc/peer.capnp.h"
#include "rpc/peer/send_window.h"

namespace holdfast::rpc {

class PeerChannel {
 public:
  struct Events {
    std::function<void(base::NodeId from, paxos::Message message)> on_message;
    NoticeSink notices;
    std::function<void(uint64_t number)> on_call_back;  // may be left out
  };
  // The network must outlive the channel. Its owner gives all that is told there to take().
  PeerChannel(MessageNetwork& network, base::NodeId peer, Events events)
      : network_(network), peer_(peer), events_(std::move(events)) {}

  // For the side that dialled, once it has admitted a hello that says `twoWay`. The other side
  // sends nothing before it hears of this, because its hello may yet be refused (P10).
  void open_both_ways();
  bool is_two_way() const { return is_two_way_; }
  bool is_silent(base::Instant now) const { return window_.is_silent(now); }

  // Gathers messages until flush(). While kMaxQueuedDeliveryBytes wait, messages are dropped: Paxos
  // tolerates loss, and a peer that does not read must not make this node grow.
  void send(paxos::Message message) { gathered_.push_back(std::move(message)); }
  // To be called in every turn: a receipt may be due, or have made room.
  void flush();
  // Asks the peer, which has dialled this channel, for another connection.
  void ask_to_call_back(uint64_t number);

  // Throws if the connection must end.
  void take(capnp::MessageReader& told);
  // More has come of a message that began `interval` ago, or earlier. To be called in every turn;
  // true once an interval at most.
  bool gets_on_slowly(base::Instant now, base::Duration interval);

  struct Counts {
    uint64_t deliveries_total = 0, messages_total = 0, dropped_total = 0;
  };
  const Counts& counts() const { return counts_; }

 private:
  size_t room() const;
  void sort_gathered(base::Instant now);
  void enqueue(paxos::Message message);
  void send_from_queue(base::Instant now);
  void send_piece(base::Instant now);
  void pass_catch_up(base::Instant now);
  void tell_messages(std::span<const paxos::Message> messages, base::Instant now);
  void tell(capnp::MessageBuilder& delivery, base::Instant now);
  void take_piece(wire::peer::Delivery::Reader delivery);
  void take_messages(wire::peer::Delivery::Reader delivery);

  MessageNetwork& network_;
  const base::NodeId peer_;
  const Events events_;
  bool is_two_way_ = false;
  Counts counts_;

  SendWindow window_;
  std::vector<paxos::Message> gathered_;
  std::vector<paxos::Message> batch_;  // of one delivery; a member, so that its memory is kept
  std::deque<paxos::Message> queue_;
  size_t queue_bytes_ = 0;
  kj::Array<capnp::word> long_;          // the delivery that goes in pieces, before the queue
  kj::ArrayPtr<const kj::byte> unsent_;  // of `long_`
  bool is_long_catch_up_ = false;

  uint64_t receipt_ = 0;  // that this node owes; 0: none
  ByteQueue pieces_;      // of the delivery that is coming in
  base::Instant report_at_ = base::kNever;
  size_t reported_bytes_ = 0;
  bool has_logged_damage_ = false;
};

}  // namespace holdfast::rpc
