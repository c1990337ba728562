// The gate authenticates the other end of each of a node's connections, incoming and outgoing,
// according to the setting `tls` (A10).
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/config/config.h"
#include "daemon/gate/call_backs.h"
#include "daemon/gate/handshakes.h"
#include "daemon/gate/node_view.h"
#include "daemon/gate/plain_hosts.h"
#include "daemon/gate/tls_facts.h"
#include "daemon/gate/unix_names.h"
#include "daemon/system/log.h"
#include "rpc/holdfast.capnp.h"
#include "rpc/net/connection.h"
#include "rpc/net/dial.h"

namespace holdfast::daemon {

class Gate {
 public:
  Gate(rpc::UvEventPort& port, const Config& config, const NodeView& access);
  KJ_DISALLOW_COPY(Gate);

  rpc::TlsMode mode() const { return mode_; }
  // Authenticates an incoming connection, for rpc::Server::set_greeter().
  kj::Promise<rpc::Proof> greet(rpc::BufferedStream& stream,
                                const std::shared_ptr<rpc::ConnectionHandle>& connection);
  // Connects to another node, with this node's certificate if possible. Peer links use kPeer.
  kj::Promise<kj::Own<rpc::BufferedStream>> dial(const rpc::Address& address,
                                                 rpc::TlsSession::Role role,
                                                 rpc::Connect connect = nullptr);
  // Opens a connection for relayed calls: to the address at which the member last responded, or by
  // a call-back. Returns nullopt if the member has not responded yet.
  std::optional<kj::Promise<kj::Own<rpc::BufferedStream>>> dial_member(base::NodeId member);
  CallBacks& call_backs() { return call_backs_; }
  // Returns why the other side is not accepted as a node of this cell, or "" if it is.
  std::string refuse_as_node(const rpc::Proof& proof) const;
  // Returns why clients on this kind of channel are rejected, or "" if they are accepted.
  std::string refuse_channel(rpc::Proof::Channel channel) const;
  // A10: whether this is a client without a certificate, which only an access rule can admit.
  bool needs_rules(const rpc::Proof& proof) const;
  // Call this after applying slots. Closes such clients' connections once the rules are disabled.
  void follow_rules();
  // `call` runs once a second while TLS is on, so that a ban can also close open connections.
  void set_on_review(std::function<void()> call) { on_review_ = std::move(call); }
  bool is_node_name(const std::string& name);

  // -- members' certificates and addresses, as seen on the peer links -----------------------------
  void note_proof(base::NodeId member, const rpc::Proof& proof);
  void note_address(base::NodeId member, const rpc::Address& at) { reached_[member] = at; }
  // Returns the identity in the certificate that the member last presented, even if it is now down.
  // The fingerprint is empty if it has presented none since this process started. `member` may be
  // this node itself.
  base::Principal principal_of(base::NodeId member);

  TlsFacts facts();

  // -- for /metrics, while TLS is on --------------------------------------------------------------
  struct Counts {
    uint64_t done_total = 0, refused_total = 0, failed_total = 0, dropped_total = 0;  // handshakes
    size_t plain_connections = 0;
  };
  Counts counts();
  kj::Timer& timer() { return port_.timer(); }

 private:
  bool takes_plain_nodes() const;
  kj::Promise<rpc::Proof> greet_by_tcp(rpc::BufferedStream& stream,
                                       const std::shared_ptr<rpc::ConnectionHandle>& connection);
  kj::Promise<rpc::Proof> greet_by_tls(rpc::BufferedStream& stream, Handshakes::Lane lane,
                                       const std::shared_ptr<rpc::ConnectionHandle>& connection);
  void tell_refusal(const std::string& peer, const std::string& why);
  void warn_of_expiry(const rpc::Proof& proof, base::Instant now);
  // Returns the current TLS context, and logs any change to the certificate files.
  const rpc::TlsContext& context();
  kj::Promise<void> review_for_ever();

  rpc::UvEventPort& port_;
  const NodeView& access_;
  const base::NodeId self_;
  const rpc::TlsMode mode_;
  const bool listens_beyond_loopback_;
  const bool lacks_tls_setting_;
  const std::shared_ptr<rpc::Credentials> credentials_;  // null while TLS is off
  const std::unique_ptr<Handshakes> handshakes_;         // null while TLS is off
  UnixNames unix_names_;
  CallBacks call_backs_{port_};
  PlainHosts plain_hosts_;
  std::vector<std::weak_ptr<rpc::ConnectionHandle>> proven_;     // incoming, with a certificate
  std::vector<std::weak_ptr<rpc::ConnectionHandle>> anonymous_;  // incoming, see needs_rules()
  bool has_rules_ = false;                                       // as of the last follow_rules()
  std::map<std::string, base::Instant> warned_at_;  // last expiry warning, by client name
  std::map<base::NodeId, base::Principal> shown_;
  std::map<base::NodeId, rpc::Address> reached_;
  std::function<void()> on_review_;
  Counts counts_;
  rpc::TlsContext told_context_;
  std::string told_fault_;
  Throttle refusals_, fall_backs_;
  kj::Promise<void> reviewing_ = nullptr;  // declared last, because it uses the other members
};

}  // namespace holdfast::daemon
