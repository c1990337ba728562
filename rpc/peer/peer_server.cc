#include "rpc/peer/peer_server.h"

#include <kj/debug.h>

#include <algorithm>
#include <string>
#include <unordered_map>
#include <utility>

#include "rpc/peer/peer_convert.h"
#include "rpc/wire/proof_convert.h"

namespace holdfast::rpc {

// Shared with the links, which may outlive the server while their connections last.
struct PeerServer::State {
  PeerServerEvents events;
  std::unordered_map<base::NodeId, std::vector<Link*>> links;  // of admitted peers, oldest first
  bool serving = true;

  template <class Condition>
  Link* newest(base::NodeId peer, Condition condition) const {
    const auto all = links.find(peer);
    if (all == links.end()) return nullptr;
    const auto found = std::find_if(all->second.rbegin(), all->second.rend(), condition);
    return found == all->second.rend() ? nullptr : *found;
  }
};

// The connection of an admitted peer, for as long as it lasts.
class PeerServer::Link {
 public:
  Link(std::shared_ptr<State> state, base::NodeId peer, TlsMode tls,
       std::shared_ptr<ConnectionHandle> connection)
      : state_(std::move(state)),
        peer_(peer),
        tls_(tls),
        connection_(std::move(connection)),
        channel_(*connection_->network(), peer,
                 {state_->events.on_message, state_->events.notices}) {
    state_->links[peer_].push_back(this);
  }

  ~Link() noexcept(false) {
    const auto found = state_->links.find(peer_);
    std::erase(found->second, this);
    if (!found->second.empty()) return;
    state_->links.erase(found);
    if (state_->serving) state_->events.on_down(peer_);
  }
  KJ_DISALLOW_COPY(Link);

  ConnectionHandle& connection() { return *connection_; }
  PeerChannel& channel() { return channel_; }
  bool is_proven() const { return connection_->proof().is_node(); }
  TlsMode tls() const { return tls_; }

  void take(capnp::MessageReader& told) {
    if (state_->serving) channel_.take(told);
  }

 private:
  std::shared_ptr<State> state_;
  const base::NodeId peer_;
  const TlsMode tls_;
  const std::shared_ptr<ConnectionHandle> connection_;
  PeerChannel channel_;
};

PeerServer::PeerServer(PeerServerEvents events) : state_(std::make_shared<State>()) {
  state_->events = std::move(events);
}

PeerServer::~PeerServer() noexcept(false) {
  state_->serving = false;
}

kj::Promise<void> PeerServer::peer(Context context, std::shared_ptr<ConnectionHandle> connection) {
  const auto hello = read_hello(context.getParams().getHello());
  KJ_REQUIRE(hello.has_value() && hello->node, "the peer's handshake message is invalid");
  const PeerServerEvents& events = state_->events;
  const Proof& proof = connection->proof();
  auto results = context.getResults();
  // A10: with this node's hello a stranger could pass as this node, so the hello stays empty.
  if (std::string why = events.refuse ? events.refuse(proof, hello->node) : ""; !why.empty()) {
    fill_refusal(paxos::Refusal{std::move(why)}, results.initRefusal());
    return kj::READY_NOW;
  }
  const std::optional<paxos::Refusal> refusal = events.on_hello(*hello);
  if (!refusal || proof.is_node() || events.tls == TlsMode::kOff) {
    fill_hello(events.hello(), results.initHello());
    results.getHello().setTls(wire_tls_mode(events.tls));
    results.getHello().setTwoWay(true);
  }
  if (refusal) {
    fill_refusal(*refusal, results.initRefusal());
    return kj::READY_NOW;
  }
  KJ_REQUIRE(connection->network() != nullptr,
             "this connection can't be used as a link between nodes");
  if (events.on_linked) events.on_linked(proof, hello->node);
  const TlsMode tls = read_tls_mode(context.getParams().getHello().getTls());
  const auto link = std::make_shared<Link>(state_, hello->node, tls, connection);
  connection->admit_peer([link](capnp::MessageReader& told) { link->take(told); });
  return kj::READY_NOW;
}

PeerChannel* PeerServer::channel(base::NodeId peer) const {
  Link* link = state_->newest(peer, [](Link* each) { return each->channel().is_two_way(); });
  return link != nullptr ? &link->channel() : nullptr;
}

void PeerServer::for_each_channel(
    const std::function<void(base::NodeId, PeerChannel&)>& visit) const {
  for (const auto& [peer, links] : state_->links) {
    for (Link* link : links) visit(peer, link->channel());
  }
}

size_t PeerServer::links(base::NodeId peer) const {
  const auto found = state_->links.find(peer);
  return found == state_->links.end() ? 0 : found->second.size();
}

void PeerServer::keep_only(const std::vector<base::NodeId>& peers) {
  for (const auto& [peer, links] : state_->links) {
    if (std::ranges::find(peers, peer) == peers.end()) hang_up_on(peer);
  }
}

void PeerServer::hang_up_on(base::NodeId peer) {
  const auto found = state_->links.find(peer);
  if (found == state_->links.end()) return;
  for (Link* link : found->second) {
    // It closes at the end of this turn.
    link->connection().close("the peer is no longer admitted");
  }
}

void PeerServer::review() {
  if (!state_->events.refuse) return;
  for (const auto& [peer, links] : state_->links) {
    for (Link* link : links) {
      const std::string why = state_->events.refuse(link->connection().proof(), peer);
      if (!why.empty()) link->connection().close(why);
    }
  }
}

bool PeerServer::is_proven(base::NodeId peer) const {
  return state_->newest(peer, std::mem_fn(&Link::is_proven)) != nullptr;
}

TlsMode PeerServer::peer_tls(base::NodeId peer) const {
  const Link* link = state_->newest(peer, std::mem_fn(&Link::is_proven));
  return link != nullptr ? link->tls() : TlsMode::kUnknown;
}

}  // namespace holdfast::rpc
