#include "rpc/peer/peer_server.h"

#include <kj/debug.h>

#include <algorithm>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include "rpc/limits.h"
#include "rpc/peer/peer_convert.h"
#include "rpc/wire/proof_convert.h"

namespace holdfast::rpc {

// Shared with the links, which may outlive the server while their connections last.
struct PeerServer::State {
  PeerServerEvents events;
  std::unordered_map<base::NodeId, std::unordered_set<Link*>> links;  // of admitted peers
  bool serving = true;
};

// The connection of an admitted peer, for as long as it lasts.
class PeerServer::Link {
 public:
  Link(std::shared_ptr<State> state, base::NodeId peer,
       std::shared_ptr<ConnectionHandle> connection)
      : state_(std::move(state)), peer_(peer), connection_(std::move(connection)) {
    state_->links[peer_].insert(this);
  }

  ~Link() noexcept(false) {
    const auto found = state_->links.find(peer_);
    found->second.erase(this);
    if (!found->second.empty()) return;
    state_->links.erase(found);
    if (state_->serving) state_->events.on_down(peer_);
  }
  KJ_DISALLOW_COPY(Link);

  ConnectionHandle& connection() { return *connection_; }

  void take(wire::peer::Delivery::Reader delivery) {
    report_at_ = base::kNever;
    reported_bytes_ = 0;
    auto messages = delivery.getMessages();
    KJ_REQUIRE(messages.size() <= kMaxMessagesPerDelivery, "too many messages in a delivery");
    std::string why;
    for (auto wire : messages) {
      if (!state_->serving) return;
      if (auto message = read_message(wire, why)) {
        state_->events.on_message(peer_, std::move(*message));
      } else if (!why.empty()) {
        tell_damage(why);
      }
    }
  }

  bool gets_on_slowly(base::Instant now, base::Duration interval) {
    const size_t bytes = connection_->partial_bytes();
    if (bytes == reported_bytes_) return false;
    if (report_at_ == base::kNever) report_at_ = now + interval;
    if (now < report_at_) return false;
    report_at_ = now + interval;
    reported_bytes_ = bytes;
    return true;
  }

 private:
  void tell_damage(const std::string& why) {
    if (told_) return;
    told_ = true;
    if (!state_->events.notices) return;
    state_->events.notices(Severity::kError, "node " + std::to_string(peer_.value) +
                                                 " sent a message that was dropped: " + why);
  }

  std::shared_ptr<State> state_;
  const base::NodeId peer_;
  const std::shared_ptr<ConnectionHandle> connection_;
  bool told_ = false;  // of a damaged message, once a link
  // Of the delivery that is coming in.
  base::Instant report_at_ = base::kNever;
  size_t reported_bytes_ = 0;
};

PeerServer::PeerServer(PeerServerEvents events) : state_(std::make_shared<State>()) {
  state_->events = std::move(events);
}

PeerServer::~PeerServer() noexcept(false) {
  state_->serving = false;
}

kj::Promise<void> PeerServer::peer(Context context, std::shared_ptr<ConnectionHandle> connection) {
  const auto hello = read_hello(context.getParams().getHello());
  KJ_REQUIRE(hello.has_value() && hello->node, "this is not a hello");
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
  }
  if (refusal) {
    fill_refusal(*refusal, results.initRefusal());
    return kj::READY_NOW;
  }
  if (events.on_linked) events.on_linked(proof, hello->node);
  connection->admit_peer(
      [link = std::make_shared<Link>(state_, hello->node, connection)](capnp::MessageReader& told) {
        link->take(told.getRoot<wire::peer::Delivery>());
      });
  return kj::READY_NOW;
}

std::vector<base::NodeId> PeerServer::slow_senders(base::Instant now, base::Duration interval) {
  std::vector<base::NodeId> senders;
  for (const auto& [peer, links] : state_->links) {
    for (Link* link : links) {
      if (link->gets_on_slowly(now, interval)) senders.push_back(peer);
    }
  }
  return senders;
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
    link->connection().close("the cell has no such member any more");  // at the end of this turn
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
  const auto found = state_->links.find(peer);
  return found != state_->links.end() && std::ranges::any_of(found->second, [](Link* link) {
           return link->connection().proof().is_node();
         });
}

}  // namespace holdfast::rpc
