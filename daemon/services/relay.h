// Relays one client's calls to other members, with the client's identity (A3).
//
// The relay connects to the member and obtains capabilities for the client, and Cap'n Proto
// forwards the calls. Each client has its own relay connections, which close when it disconnects.
// The member can thus apply its limits per client, and notice when one is gone
// (drop_on_disconnect).
//
// A client whose responses are late asks for a new connection, and keeps waiting on the old one
// (G11). So a connection stays open until the client has dropped all of its capabilities.
#pragma once

#include <kj/async.h>

#include <functional>
#include <list>
#include <memory>

#include "daemon/services/caller.h"
#include "daemon/services/node_access.h"
#include "rpc/holdfast.capnp.h"
#include "rpc/net/connection.h"

namespace holdfast::daemon {

class Relay {
 public:
  using Context = capnp::CallContext<wire::Cell::LeaderParams, wire::Cell::LeaderResults>;
  using Results = wire::Cell::LeaderResults::Builder;

  Relay(NodeAccess& access, std::shared_ptr<const Caller> caller,
        std::shared_ptr<rpc::ConnectionHandle> connection);

  // Handles Cell.leader(). If the requested member is this node, calls `give_own` to fill in the
  // results.
  kj::Promise<void> answer(Context context, const std::function<void(Results)>& give_own);

 private:
  // One connection to a member.
  struct Upstream {
    void close();
    kj::Promise<void> close_after(kj::Promise<void> event);

    base::NodeId member;
    std::shared_ptr<void> place;  // counts against max-connections; null: closed
    kj::Own<rpc::Client> client;  // null while connecting, and once closed
    kj::Canceler opening;
    kj::Promise<void> closes_when_dropped = nullptr;
    kj::Promise<void> closes_when_broken = nullptr;
    std::shared_ptr<void> managed_timeout;  // from RelayTimeouts; destroyed before `client`
  };

  std::shared_ptr<void> find_place(base::NodeId member);
  kj::Promise<void> open(Upstream& upstream, kj::Promise<kj::Own<rpc::BufferedStream>> dialled,
                         Context context);
  kj::Promise<void> enter(Upstream& upstream, Context context);

  NodeAccess& access_;
  const std::shared_ptr<const Caller> caller_;
  const std::shared_ptr<rpc::ConnectionHandle> connection_;
  std::list<Upstream> upstreams_;  // the newest first
};

// Returns the identity to use for calls that `sender` relays on behalf of `claimed`.
std::shared_ptr<const Caller> passed_on_caller(const NodeAccess& access, const Caller& sender,
                                               wire::Caller::Reader claimed);

}  // namespace holdfast::daemon
