// PeerLink: the connection that this node dials to one peer. It dials the peer's address for ever,
// introduces itself (P10), and then has a channel. The peer's own link ends in peer_server.h.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lockcore/base/random.h"
#include "lockcore/paxos/message.h"
#include "lockcore/paxos/replica.h"
#include "rpc/address.h"
#include "rpc/loop/uv_event_port.h"
#include "rpc/net/buffered_stream.h"
#include "rpc/net/dial.h"
#include "rpc/notice.h"
#include "rpc/peer/peer_channel.h"
#include "rpc/proof.h"

namespace holdfast::rpc {

// All are called on the loop's thread, from KJ events, never from within a call into the link.
struct PeerLinkEvents {
  // This node's hello, as of now.
  std::function<paxos::Hello()> hello;
  // The peer let us in and said hello itself. A refusal closes the link again; it will be
  // redialled.
  std::function<std::optional<paxos::Refusal>(const paxos::Hello& peer)> on_up;
  // The peer refused us. The link is redialled, slowly.
  std::function<void(const paxos::Refusal&)> on_refused;
  // From the admitted peer, between on_up and on_down.
  std::function<void(base::NodeId from, paxos::Message message)> on_message;
  // The link was up and is no more.
  std::function<void(const std::string& why)> on_down;
  NoticeSink notices;
  // The rest may be left out: then the link is plain, and anybody may answer.
  TlsMode tls = TlsMode::kOff;  // this node's, which its hello tells
  // Gets a connection to this address from `connect`, and adds TLS.
  std::function<kj::Promise<kj::Own<BufferedStream>>(const Address&, const Connect& connect)> dial;
  // The peer, which answers at this address, asks for another connection.
  std::function<void(const Address&, uint64_t number)> on_call_back;
  // Why the side that answered can't be the peer; empty: it can.
  std::function<std::string(const Proof&)> refuse;
  // Both sides have admitted each other on a new connection, which was dialled at this address.
  std::function<void(const Proof&, const Address&)> on_linked;
  // Another node than the peer answered at this address, perhaps this node itself.
  std::function<void(const paxos::Hello& other, const Address& at)> on_other;
};

class PeerLink {
 public:
  PeerLink(UvEventPort& port, base::NodeId peer, Address address, uint64_t random_seed,
           PeerLinkEvents events);
  ~PeerLink() noexcept(false);
  PeerLink(const PeerLink&) = delete;
  PeerLink& operator=(const PeerLink&) = delete;

  PeerChannel* channel() const;  // null: the link is down

  // The peer's connection to us has just come up: it lives, so dial now rather than after the
  // backoff.
  void hurry();

  // The peer says that it is reached here: tried as well, in turn with its address, as long as the
  // link is down.
  void also_try(Address address);
  // The cell says that the peer is reached here from now on. A link that is up stays: the address
  // may be wrong. The old one is tried too, as by also_try().
  void move_to(Address address);

  // Closes the connection, if there is one. The link reconnects.
  void close(const std::string& why);
  // Ends the link if events.refuse has come to refuse it. It is redialled.
  void review();

  // Dials again, and the new connection replaces the present one if the peer takes it. So the peer
  // sees this node's new certificate, and a certificate that it refuses costs no link.
  void renew();

  bool up() const;
  bool is_proven() const;              // it is up, and the peer has shown a node's certificate
  TlsMode peer_tls() const;            // by its hello; unknown unless is_proven()
  const std::string& trouble() const;  // why the last attempt failed; empty: it is up
  base::NodeId peer() const;
  const Address& address() const;
  uint64_t dials_total() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace holdfast::rpc
