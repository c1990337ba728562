// The gate of a node: it finds out who is at the other end of each connection, in both directions,
// as the setting `tls` says (A10).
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
  // For rpc::Server::set_greeter().
  kj::Promise<rpc::Proof> greet(rpc::BufferedStream& stream,
                                const std::shared_ptr<rpc::ConnectionHandle>& connection);
  // Dials another node, with this node's certificate if it can. `role` is kPeer for a link.
  kj::Promise<kj::Own<rpc::BufferedStream>> dial(const rpc::Address& address,
                                                 rpc::TlsSession::Role role,
                                                 rpc::Connect connect = nullptr);
  // For calls that are passed on: dials where the member answered last, or has it call back.
  // nullopt: it has not answered yet.
  std::optional<kj::Promise<kj::Own<rpc::BufferedStream>>> dial_member(base::NodeId member);
  CallBacks& call_backs() { return call_backs_; }
  // Why the other side can't be a node of this cell; empty: it can.
  std::string refuse_as_node(const rpc::Proof& proof) const;
  // Why a client that came this way can't call here; empty: it can.
  std::string refuse_channel(rpc::Proof::Channel channel) const;
  // Called once a second while TLS is on: a ban also ends connections that are open.
  void set_on_review(std::function<void()> call) { on_review_ = std::move(call); }
  bool is_node_name(const std::string& name);

  // -- what the links with the members have shown ------------------------------------------------
  void note_proof(base::NodeId member, const rpc::Proof& proof);
  void note_address(base::NodeId member, const rpc::Address& at) { reached_[member] = at; }
  // Of the certificate that the member showed last, also if it is gone; of this node, its own. The
  // fingerprint is empty if there was none since this process started.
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
  // Tells the log when the files have changed.
  const rpc::TlsContext& context();
  kj::Promise<void> review_for_ever();

  rpc::UvEventPort& port_;
  const NodeView& access_;
  const base::NodeId self_;
  const rpc::TlsMode mode_;
  const bool listens_beyond_loopback_;
  const std::shared_ptr<rpc::Credentials> credentials_;  // null while TLS is off
  const std::unique_ptr<Handshakes> handshakes_;         // likewise
  UnixNames unix_names_;
  CallBacks call_backs_{port_};
  PlainHosts plain_hosts_;
  std::vector<std::weak_ptr<rpc::ConnectionHandle>> proven_;  // came in, with a certificate
  std::map<std::string, base::Instant> warned_at_;            // of the last day, by a client's name
  std::map<base::NodeId, base::Principal> shown_;
  std::map<base::NodeId, rpc::Address> reached_;
  std::function<void()> on_review_;
  Counts counts_;
  rpc::TlsContext told_context_;
  std::string told_fault_;
  Throttle refusals_, fall_backs_;
  kj::Promise<void> reviewing_ = nullptr;  // last: uses all of the above
};

}  // namespace holdfast::daemon
