// The two ends of an RPC connection: Server accepts connections and gives each its bootstrap
// capability; Client is the other end.
#pragma once

#include <capnp/capability.h>
#include <capnp/rpc-twoparty.h>
#include <kj/memory.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "rpc/address.h"
#include "rpc/limits.h"
#include "rpc/loop/uv_event_port.h"
#include "rpc/net/buffered_stream.h"
#include "rpc/net/message_network.h"
#include "rpc/notice.h"
#include "rpc/proof.h"

namespace holdfast::rpc {

// An accepted connection as the services behind it see it. They may outlive it: calls that are
// under way keep their objects alive, and this says that it is gone.
class ConnectionHandle {
 public:
  virtual ~ConnectionHandle() = default;
  virtual const std::string& peer() const = 0;  // who connected, for people
  const Proof& proof() const { return proof_; }
  virtual bool open() const = 0;
  // Bytes of answers that its reader has not taken yet. A service that is about to build a large
  // answer may look at it first; at kMaxQueuedBytes the connection is closed.
  virtual size_t queued_bytes() const = 0;
  // Bytes that have come of a message that isn't complete.
  virtual size_t partial_bytes() const = 0;
  // It came when max_connections was reached: there is room for a peer only. It is closed soon, if
  // admit_peer() isn't called before.
  virtual bool for_peers_only() const = 0;
  // Admitted as a node of the cell: larger messages, quicker notice of a dead host, and what it
  // tells goes to `on_told`, which lives as long as the connection.
  virtual void admit_peer(MessageNetwork::OnTold on_told) = 0;
  // To tell and be told one way. Null: it has ended, or carries no messages.
  virtual MessageNetwork* network() { return nullptr; }
  // For a connection that a service makes on this one's behalf: it counts against max_connections
  // as long as the result lives. Null: there is no room.
  virtual std::shared_ptr<void> take_lasting_place() { return nullptr; }
  // Whether the client asks for a new relayed connection when its present one is unresponsive.
  virtual bool replaces_silent_relays() const { return true; }
  // Ends it at the end of this turn, and tells people why.
  virtual void close(const std::string& reason) = 0;

 protected:
  Proof proof_;  // set before any service sees the connection
};

struct ServerLimits {
  size_t max_connections = kMaxConnections;
  size_t places_for_peers = kPlacesForPeers;
  int64_t peers_only_timeout_ms = kPeersOnlyTimeoutMs;
  size_t max_queued_bytes = kMaxQueuedBytes;
  size_t max_unanswered_call_bytes = kMaxUnansweredCallBytes;
  size_t max_open_calls = kMaxOpenCalls;
  int64_t first_message_timeout_ms = kFirstMessageTimeoutMs;
};

// Serves any number of connections. Nothing that a stranger sends does more than end his own.
class Server : private kj::TaskSet::ErrorHandler {
 public:
  // Makes the bootstrap capability of one connection.
  using Bootstrap = std::function<capnp::Capability::Client(std::shared_ptr<ConnectionHandle>)>;

  // Finds out who has connected, before the first message is read. If it fails, the connection
  // ends without a word.
  using Greeter =
      std::function<kj::Promise<Proof>(BufferedStream&, const std::shared_ptr<ConnectionHandle>&)>;

  // Serves a connection that speaks HTTP, with its own limits of time, until it may be closed.
  using Http =
      std::function<kj::Promise<void>(BufferedStream&, const std::shared_ptr<ConnectionHandle>&)>;

  Server(UvEventPort& port, Bootstrap bootstrap, NoticeSink notices, ServerLimits limits = {});
  ~Server() noexcept(false);  // closes all connections
  KJ_DISALLOW_COPY(Server);

  // Without one, nobody proves anything.
  void set_greeter(Greeter greeter) { greeter_ = std::move(greeter); }
  // Without it, every connection speaks the RPC.
  void set_http(Http http) { http_ = std::move(http); }
  // Takes a connection over; the Listener's OnAccept calls this.
  void serve(kj::Own<BufferedStream> stream, std::string peer);

  struct Counts {
    size_t open = 0;
    uint64_t accepted_total = 0;
    uint64_t rejected_total = 0;   // above max_connections, those for peers only among them
    uint64_t slow_total = 0;       // closed because it did not read
    uint64_t oversized_total = 0;  // closed because it sent too large a message
    uint64_t silent_total = 0;     // closed because it never said anything
  };
  const Counts& counts() const { return counts_; }
  bool is_full() const { return places() >= limits_.max_connections; }
  size_t max_connections() const { return limits_.max_connections; }

 private:
  class Accepted;
  class Handle;

  void taskFailed(kj::Exception&& exception) override;
  void tell(Severity severity, std::string text);
  size_t places() const { return counts_.open + lasting_places_.use_count() - 1; }

  UvEventPort& port_;
  Bootstrap bootstrap_;
  Greeter greeter_;
  Http http_;
  NoticeSink notices_;
  const ServerLimits limits_;
  Counts counts_;
  // Each copy of this pointer is a place, see take_lasting_place().
  const std::shared_ptr<bool> lasting_places_ = std::make_shared<bool>();
  bool told_full_ = false;   // people know that max_connections was reached
  kj::TaskSet connections_;  // last: each one, while it ends, counts itself out
};

// A connection to a server. Capabilities got through it break with DISCONNECTED when it goes.
class Client {
 public:
  explicit Client(kj::Own<BufferedStream> stream);
  ~Client() noexcept(false);
  KJ_DISALLOW_COPY(Client);

  capnp::Capability::Client bootstrap();
  // One way, if the other side has agreed to it.
  void tell(capnp::MessageBuilder& message) { network_.tell(message); }
  void set_on_told(MessageNetwork::OnTold on_told) { network_.set_on_told(std::move(on_told)); }
  kj::Promise<void> on_disconnect() { return network_.on_disconnect(); }
  size_t queued_bytes() const { return stream_->queued_bytes(); }
  BufferedStream& stream() { return *stream_; }
  MessageNetwork& network() { return network_; }

 private:
  kj::Own<BufferedStream> stream_;
  MessageNetwork network_;
  capnp::RpcSystem<capnp::rpc::twoparty::VatId> system_;
};

}  // namespace holdfast::rpc
