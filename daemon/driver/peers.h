// The links with the other nodes of the cell. Two nodes dial each other, and either connection is
// enough for both directions (lockcore/paxos/link_rules.h).
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "daemon/driver/peer_versions.h"
#include "daemon/system/log.h"
#include "lockcore/base/log_row.h"
#include "lockcore/paxos/message.h"
#include "lockcore/paxos/replica.h"
#include "rpc/address.h"
#include "rpc/notice.h"
#include "rpc/proof.h"

namespace holdfast::rpc {
class PeerChannel;
class PeerLink;
class PeerServer;
class UvEventPort;
}  // namespace holdfast::rpc

namespace holdfast::daemon {

class Gate;

// Whom the links report to: the driver.
class PeerHandler {
 public:
  virtual paxos::Hello hello() const = 0;
  // nullopt: admitted.
  virtual std::optional<paxos::Refusal> on_hello(const paxos::Hello& peer) = 0;
  virtual void on_refused(base::NodeId by, const paxos::Refusal& refusal) = 0;
  // The refusal only says that one of the two nodes hasn't finished joining.
  virtual bool is_early(const paxos::Hello& peer, const paxos::Refusal& refusal) const = 0;
  virtual void on_message(base::NodeId from, paxos::Message message) = 0;
  // Neither link with this peer is left.
  virtual void on_peer_lost(base::NodeId peer) = 0;

 protected:
  ~PeerHandler() = default;
};

class Peers {
 public:
  Peers(rpc::UvEventPort& port, base::NodeId self, Gate& gate, PeerHandler& handler);
  ~Peers();

  // Dials these members, this node aside, and hangs up on whoever isn't among them any more.
  void set_members(const std::vector<base::Member>& members);
  // Those of them that are members may be reached here, too.
  void also_try(const std::vector<base::Member>& members);
  // What is sent goes out with the next flush(), which doesn't wait for the turn's end. Every
  // turn needs one.
  void send(base::NodeId to, paxos::Message message);
  void flush();
  // The peers from which more has come of a message that began `interval` ago, or earlier. To be
  // called in every turn; names a link's peer once an interval at most.
  std::vector<base::NodeId> slow_senders(base::Instant now, base::Duration interval);
  // A peer that should dial this node before the next one is restarted; 0: none.
  base::NodeId awaited_dialler(base::NodeId leader) const;
  bool has_link(base::NodeId id) const;             // dialled by either node
  std::string trouble_with(base::NodeId id) const;  // without a link: why the last dial failed
  rpc::TlsMode tls_of(base::NodeId id) const;       // unknown without a proven link
  // Where this node has reached the member, if that isn't the member's address; else empty.
  std::string found_elsewhere(base::NodeId id) const;
  // The member's version if it is refused as too old, and otherwise "".
  std::string refused_version(base::NodeId id) const;
  // The accepting end, to which the RPC server hands Holdfast.peer().
  rpc::PeerServer& server() { return *server_; }

 private:
  struct Peer {
    std::unique_ptr<rpc::PeerLink> link;
    std::string address;
    rpc::Address reached_at;  // by the last link
    bool outbound = false;    // we have a link to it
    // The fingerprint of this node's certificate: at the last dial, and on the link that is up.
    std::string dialled_with, linked_with;
    bool tried_own_address = false;
  };
  paxos::Hello own_hello() const;
  void dial(const base::Member& member);
  void close_links(base::NodeId id);
  void lose(base::NodeId id);
  // Why a connection with this proof can't be a link with that node; empty: it can.
  std::string refuse(const rpc::Proof& proof, base::NodeId id) const;
  rpc::PeerChannel* dialled_channel(base::NodeId id) const;
  // The channel that the peer has dialled, if this node sends on it; else null.
  rpc::PeerChannel* channel_instead(base::NodeId id) const;
  void for_each_channel(const std::function<void(base::NodeId, rpc::PeerChannel&)>& visit) const;
  void set_inbound(base::NodeId id, bool up);
  void set_outbound(base::NodeId id, bool up);
  void follow_address(const paxos::Hello& peer);
  // The link to `expected` found `other` at that address.
  void follow_swap(base::NodeId expected, const paxos::Hello& other, const rpc::Address& at);
  void review();
  // Admitted or refused, by the node; a refusal is logged, but not each time that the peer knocks.
  std::optional<paxos::Refusal> admit(const paxos::Hello& peer);

  rpc::UvEventPort& port_;
  const base::NodeId self_;
  Gate& gate_;
  PeerHandler& handler_;
  std::string own_address_;  // where the cell knows this node
  PeerVersions versions_;
  std::map<base::NodeId, Peer> peers_;
  std::unique_ptr<rpc::PeerServer> server_;
  Throttle throttle_;
  const base::Instant started_at_;
};

}  // namespace holdfast::daemon
