// What the services need of whoever drives the node: to put calls before it, to read what it knows.
// In the daemon this is the driver. In the fuzz targets it is one without threads, disk or clock.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "daemon/gate/node_view.h"
#include "daemon/services/answer_queue.h"
#include "daemon/services/audit_trail.h"
#include "daemon/services/call_stats.h"
#include "daemon/services/calls.h"
#include "daemon/services/finding_log.h"
#include "daemon/services/node_bans.h"
#include "daemon/services/relay_timeouts.h"
#include "daemon/services/status_queue.h"
#include "lockcore/base/principal.h"
#include "lockcore/node/node.h"
#include "lockcore/store/reader_thread.h"
#include "rpc/loop/boottime.h"

namespace holdfast::rpc {
class ConnectionHandle;
class PeerServer;
}  // namespace holdfast::rpc

namespace holdfast::daemon {

class EventPolls;
class Gate;

// Questions to the record that may be under way on one node.
constexpr size_t kMaxRecordReads = 256;

// What is known of this node's databases, beyond that they work.
struct Verification {
  base::Slot digest_slot;         // the last barrier at which the state was digested; 0: none
  uint64_t digest = 0;            // of state.db at that slot; 0: it is damaged
  uint64_t finished = 0;          // how often all pages and rows were looked at, in this process
  std::string damage;             // what was found the last time; empty: nothing
  uint64_t damaged = 0;           // rows of the log, and records, found damaged in this process
  bool state_is_damaged = false;  // state.db, as of the last check that has ended
};

class NodeAccess : public NodeView {
 public:
  // Names a call; exactly one of command(), renew(), read(), read_here() and
  // admin() follows.
  virtual node::ClientRef begin(Call& call) = 0;
  virtual void command(node::ClientRef ref, locks::Command&& command) = 0;
  virtual void renew(node::ClientRef ref, node::RenewRequest&& request) = 0;
  virtual std::optional<node::Ticket> give_ticket(const base::Principal& caller,
                                                  uint64_t ttl_ms) = 0;
  // A number for RenewRequest::via, and the end of that connection.
  uint64_t name_connection() { return ++last_connection_; }
  virtual void disconnected(uint64_t connection) = 0;
  virtual void read(node::ClientRef ref) = 0;
  virtual void read_here(node::ClientRef ref) = 0;
  virtual void admin(node::ClientRef ref, node::AdminRequest request) = 0;
  // The caller is gone. After the answer it does nothing.
  virtual void drop(node::ClientRef ref) = 0;

  // A part of a snapshot of state.db, as store/state_keeper.h has it; without an id: not to be had.
  // Of a new one: all that is applied by now, or is at `at_least`, is in it.
  virtual kj::Promise<base::SnapshotPart> read_snapshot(base::SnapshotId asked, uint64_t offset,
                                                        size_t max_bytes, base::Slot at_least) = 0;
  virtual void on_backup_saved() {}
  // Whether all this is still there: calls may outlive it, until their connections' tasks are ended
  // with the loop.
  const std::shared_ptr<const bool>& alive() const { return alive_; }

  virtual kj::Timer& timer() = 0;

  // Node::propose_barrier().
  virtual std::variant<base::Slot, base::Error> propose_barrier() = 0;
  // Begins to look at every page and row of both databases, unless that is under way.
  virtual void verify() = 0;
  virtual Verification verification() const = 0;

  AnswerQueue& answers() { return answers_; }
  StatusQueue& statuses() { return statuses_; }
  // The bytes of all connections' told commands that are not answered yet.
  size_t& told_bytes() { return told_bytes_; }
  CallStats& call_stats() { return call_stats_; }
  const CallStats& call_stats() const { return call_stats_; }
  AuditTrail& audit_trail() { return audit_trail_; }
  NodeBans& node_bans() { return node_bans_; }
  FindingLog& finding_log() { return finding_log_; }
  RelayTimeouts& relay_timeouts() { return relay_timeouts_; }
  std::vector<std::shared_ptr<rpc::ConnectionHandle>>& admins_above_limit() { return admins_; }

  // The receiving end of the peers' links.
  virtual const node::Node& node() const = 0;
  const locks::LockTable& table() const final { return node().table(); }
  virtual rpc::PeerServer& peer_server() = 0;
  // Puts a question to the record on disk, off the loop. A SQL query finds there all that this node
  // has applied by now; events may be missing that are still in memory. `answered` is called once,
  // at the end of a turn, unless the question is forgotten before. Returns its name; 0: too many
  // ask already, and it is not called.
  virtual uint64_t ask_record(store::StateQuestion question,
                              std::function<void(store::StateAnswer&&)> answered) = 0;
  virtual void forget_record(uint64_t name) = 0;
  // Those who wait for events.
  virtual EventPolls& event_polls() = 0;
  virtual bool has_link(base::NodeId) const { return true; }  // also true of this node itself
  // Why there is no link with this member; empty: there is one, or no dial has failed yet.
  virtual std::string why_away(base::NodeId) const { return {}; }
  // The members, this node included, that are not known to run with tls = required just now.
  virtual std::vector<base::NodeId> members_without_required_tls() const {
    std::vector<base::NodeId> all;
    for (const base::Member& member : node().replica().config().members) all.push_back(member.id);
    return all;
  }
  // Null: this node has no TLS, and passes no calls on.
  virtual Gate* gate() const { return nullptr; }
  // What only the driver knows, for gather_facts().
  virtual void add_facts(Facts&, base::Instant) {}
  // A status, a probe or a scrape has asked for this node's health.
  virtual void on_health_asked() {}
  virtual size_t max_connections() const { return 0; }
  virtual uint64_t log_bytes() const = 0;
  virtual uint64_t state_bytes() const = 0;

 protected:
  NodeAccess() = default;
  ~NodeAccess() { *is_alive_ = false; }

 private:
  uint64_t last_connection_ = 0;
  CallStats call_stats_;
  AnswerQueue answers_;
  StatusQueue statuses_;
  size_t told_bytes_ = 0;
  AuditTrail audit_trail_;
  NodeBans node_bans_;
  FindingLog finding_log_;
  RelayTimeouts relay_timeouts_;
  std::vector<std::shared_ptr<rpc::ConnectionHandle>> admins_;
  const std::shared_ptr<bool> is_alive_ = std::make_shared<bool>(true);
  const std::shared_ptr<const bool> alive_ = is_alive_;
};

}  // namespace holdfast::daemon
