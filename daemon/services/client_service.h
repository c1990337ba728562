// What clients may call: the servers of rpc/holdfast.capnp, over the node.
//
// Every expected outcome is a value in the results; an exception means that the message was
// malformed or the connection broke.
#pragma once

#include <capnp/capability.h>

#include <memory>
#include <string>
#include <vector>

#include "daemon/config/config.h"
#include "daemon/services/node_access.h"

namespace holdfast::daemon {

struct ClientConnection;

// Who this node says that it is, in `status`.
struct Identity {
  base::NodeId id;
  std::string name;
  std::string address;
  std::vector<base::Member> cluster;  // --cluster: the members as long as none are stored
};

// As this node knows it. Good until the node's next event.
struct CellView {
  uint64_t cell = 0;  // 0: the node belongs to none yet
  base::NodeId self;
  base::NodeId leader;  // none: unknown
  const std::vector<base::Member>& members;
};

// One for all connections: what a call needs to know comes with the call, or with the capability
// on which it is made.
class ClientService {
 public:
  // The node must outlive every capability handed out.
  ClientService(NodeAccess& access, Identity identity);
  ~ClientService();

  // The first capability of a new connection.
  capnp::Capability::Client bootstrap(std::shared_ptr<rpc::ConnectionHandle> connection);

  // -- for HTTP, whose connections share capabilities and must find the leader --------------------
  // The state that run_session_calls() needs of a connection with this identity.
  std::shared_ptr<ClientConnection> connect(const rpc::Proof& proof);
  // Throws as Holdfast.enter does.
  void check_entry(const rpc::ConnectionHandle& connection, const ClientConnection& client) const;
  CellView view() const;
  // The leader's ballot. It is zero if this node knows no leader, or leads but isn't active yet.
  base::Ballot leadership() const;
  // Resolves in its turn (status_queue.h), once leadership() has changed or the time has passed.
  kj::Promise<void> when_news(int64_t timeout_ms);
  // By so much this node's state may lag behind the cell's.
  uint64_t state_age_ms() const;
  // How long a first call to this member may take for TCP, TLS and the relay to connect.
  int64_t connect_ms(base::NodeId member) const;
  size_t max_connections() const;
  AnswerQueue& answers();

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace holdfast::daemon
