// The one way of every command from an RPC method to the node, and of its answer back. Renewals
// take a way of their own, since they write nothing.
#pragma once

#include <kj/async.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "daemon/services/caller.h"
#include "daemon/services/node_access.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::daemon {

// A connection, as long as any of its capabilities or calls lives.
struct ClientConnection {
  ClientConnection(NodeAccess& to, std::shared_ptr<const Caller> from);
  ~ClientConnection();
  ClientConnection(const ClientConnection&) = delete;
  ClientConnection& operator=(const ClientConnection&) = delete;

  NodeAccess& access;
  const std::shared_ptr<const bool> access_alive;
  const std::shared_ptr<const Caller> caller;
  const uint64_t via;
  size_t clients = 0;  // capabilities that it keeps
  size_t leases = 0;
  size_t statuses = 0;  // calls that wait in the StatusQueue
  bool has_renewed = false;
};

// Adds to a command what only the daemon knows, or refuses it.
locks::Refusal complete(const ClientConnection& connection, locks::Command& command);

std::optional<node::Ticket> ticket_for(const ClientConnection& connection, uint64_t ttl_ms);

// What is left to do about a complete command when the node has answered it.
class CommandEnd {
 public:
  CommandEnd(const ClientConnection& connection, const locks::Command& command);
  // Gives an error that the client is told instead of the answer.
  locks::Refusal settle(NodeAccess& access, const locks::Answer& answer) const;

 private:
  std::optional<std::string> banned_;
  bool ends_with_ca_;
};

// The two ends of a renewal, whether it was called or told.
std::variant<node::RenewRequest, base::Error> read_renewal(ClientConnection& connection,
                                                           wire::Cell::RenewParams::Reader asked);
void fill_renewal(NodeAccess& access, const node::RenewReply& reply,
                  wire::Cell::RenewResults::Builder results);

using RegisterContext = capnp::CallContext<wire::Cell::RegisterParams, wire::Cell::RegisterResults>;
using AttachContext = capnp::CallContext<wire::Cell::AttachParams, wire::Cell::AttachResults>;
using RenewContext = capnp::CallContext<wire::Cell::RenewParams, wire::Cell::RenewResults>;

// The first two give the capability that takes all other commands.
kj::Promise<void> answer_register(const std::shared_ptr<ClientConnection>& connection,
                                  RegisterContext context);
kj::Promise<void> answer_attach(const std::shared_ptr<ClientConnection>& connection,
                                AttachContext context);
kj::Promise<void> answer_renew(ClientConnection& connection, RenewContext context);

}  // namespace holdfast::daemon
