// PeerServer: the accepting end of peers' links. The daemon's Holdfast server hands its peer()
// calls to it.
#pragma once

#include <kj/async.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lockcore/paxos/message.h"
#include "lockcore/paxos/replica.h"
#include "rpc/holdfast.capnp.h"
#include "rpc/net/connection.h"
#include "rpc/notice.h"
#include "rpc/peer/peer_channel.h"

namespace holdfast::rpc {

// All are called on the loop's thread.
struct PeerServerEvents {
  // This node's hello, as of now.
  std::function<paxos::Hello()> hello;
  // A peer introduces itself. A refusal is told to it, and no message of it comes through.
  std::function<std::optional<paxos::Refusal>(const paxos::Hello& peer)> on_hello;
  // From an admitted peer.
  std::function<void(base::NodeId from, paxos::Message message)> on_message;
  // The last link from this peer is gone.
  std::function<void(base::NodeId peer)> on_down;
  NoticeSink notices;
  // The rest may be left out: then anybody may say hello.
  TlsMode tls = TlsMode::kOff;  // this node's, which its hello tells
  // Why a connection with this proof can't be that node's; empty: it can.
  std::function<std::string(const Proof&, base::NodeId)> refuse;
  // That node was admitted on a new connection.
  std::function<void(const Proof&, base::NodeId)> on_linked;
};

class PeerServer {
 public:
  explicit PeerServer(PeerServerEvents events);
  ~PeerServer() noexcept(false);  // links that are still open say nothing from then on
  PeerServer(const PeerServer&) = delete;
  PeerServer& operator=(const PeerServer&) = delete;

  using Context = capnp::CallContext<wire::Holdfast::PeerParams, wire::Holdfast::PeerResults>;
  // Answers Holdfast.peer().
  kj::Promise<void> peer(Context context, std::shared_ptr<ConnectionHandle> connection);
  // Of this peer's newest link that carries both directions; null: it has none.
  PeerChannel* channel(base::NodeId peer) const;
  void for_each_channel(const std::function<void(base::NodeId, PeerChannel&)>& visit) const;
  size_t links(base::NodeId peer) const;
  // Ends the connections of all other peers: who was removed is told so when it says hello again.
  void keep_only(const std::vector<base::NodeId>& peers);
  void hang_up_on(base::NodeId peer);
  // Ends the links that events.refuse has come to refuse.
  void review();
  // Whether a link from this peer has shown a node's certificate.
  bool is_proven(base::NodeId peer) const;
  TlsMode peer_tls(base::NodeId peer) const;  // by its hello; unknown unless is_proven()

 private:
  class Link;
  struct State;
  std::shared_ptr<State> state_;
};

}  // namespace holdfast::rpc
