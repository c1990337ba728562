// The driver: feeds the node with what happened in one turn of the loop, then carries out what the
// node wants done (N1). The simulator replaces exactly this.
//
// A turn: libuv reports what became readable, KJ runs what follows from it, each event calls
// node.on_*() with a fresh reading of the clock; at the turn's end finish_turn() is called, writes
// go to the writer threads, messages to the links, answers to the waiting calls.
#pragma once

#include <uv.h>

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/config/config.h"
#include "daemon/driver/backup_readers.h"
#include "daemon/driver/damage_watch.h"
#include "daemon/driver/disk_health.h"
#include "daemon/driver/disk_watch.h"
#include "daemon/driver/node_news.h"
#include "daemon/driver/peers.h"
#include "daemon/driver/record_questions.h"
#include "daemon/services/calls.h"
#include "daemon/services/event_polls.h"
#include "daemon/services/node_access.h"
#include "daemon/services/peer_history.h"
#include "daemon/start/joiner.h"
#include "daemon/start/start_history.h"
#include "daemon/start/store.h"
#include "daemon/system/log.h"
#include "lockcore/node/node.h"
#include "lockcore/store/writer_thread.h"
#include "rpc/loop/uv_event_port.h"
#include "rpc/net/connection.h"

namespace holdfast::daemon {

class Driver final : public NodeAccess, private PeerHandler {
 public:
  // `before`: what this process knew of the databases when it last had them open.
  Driver(rpc::EventLoop& loop, const Config& config, OpenedStore store,
         const Verification& before = {});
  ~Driver();

  // Told when the record is found damaged, and the others can do without this node for as long as
  // it takes to open its directory anew, which mends it.
  void set_on_mendable(std::function<void()> call) { on_mendable_ = std::move(call); }

  // Told with which record and revision the cell is founded, if that needs a new start
  // (paxos::Effects::found_above).
  void set_on_found_above(std::function<void(paxos::FoundPropose)> call) {
    on_found_above_ = std::move(call);
  }

  void set_starts(std::vector<Start> starts) { starts_ = std::move(starts); }
  // It must live for as long as the loop turns.
  void set_server(const rpc::Server& server) { server_ = &server; }

  // -- NodeAccess, for the services ---------------------------------------------------------------
  node::ClientRef begin(Call& call) override { return calls_.add(call); }
  void command(node::ClientRef ref, locks::Command&& command) override;
  void renew(node::ClientRef ref, node::RenewRequest&& request) override;
  std::optional<node::Ticket> give_ticket(const base::Principal& caller, uint64_t ttl_ms) override;
  void disconnected(uint64_t connection) override;
  void read(node::ClientRef ref) override;
  void read_here(node::ClientRef ref) override;
  void admin(node::ClientRef ref, node::AdminRequest request) override;
  void drop(node::ClientRef ref) override;
  kj::Promise<base::SnapshotPart> read_snapshot(base::SnapshotId asked, uint64_t offset,
                                                size_t max_bytes, base::Slot at_least) override;
  void on_backup_saved() override;
  uint64_t ask_record(store::StateQuestion question,
                      std::function<void(store::StateAnswer&&)> answered) override;
  void forget_record(uint64_t name) override { questions_->forget(name); }
  kj::Timer& timer() override { return loop_.timer(); }
  EventPolls& event_polls() override { return event_polls_; }
  std::variant<base::Slot, base::Error> propose_barrier() override;
  void verify() override;
  Verification verification() const override { return damage_.found(); }
  const node::Node& node() const override { return node_; }
  rpc::PeerServer& peer_server() override { return peers_.server(); }
  bool has_link(base::NodeId member) const override {
    return member == id_ || peers_.has_link(member);
  }
  std::string why_away(base::NodeId member) const override;
  std::vector<base::NodeId> members_without_required_tls() const override;
  Gate* gate() const override { return gate_.get(); }
  void add_facts(Facts& facts, base::Instant now) override;
  void on_health_asked() override { wants_probe_ = true; }
  size_t max_connections() const override {
    return server_ != nullptr ? server_->max_connections() : 0;
  }
  uint64_t log_bytes() const override { return writer_->log_bytes(); }
  uint64_t state_bytes() const override { return writer_->state_bytes(); }

  // -- for /metrics -------------------------------------------------------------------------------
  const store::WriterThreads& writer() const { return *writer_; }
  const Peers& peers() const { return peers_; }
  store::SpaceReserve::Space disk_space() const { return space_->space(); }
  std::optional<std::filesystem::file_time_type> backup_at() const { return backup_at_; }
  const EventPolls& event_polls() const { return event_polls_; }
  const rpc::UvEventPort& port() const { return loop_.port(); }
  uint64_t leader_changes() const { return news_.leader_changes(); }
  uint64_t new_leaders() const { return news_.new_leaders(); }
  // What turns that applied something took for it, in microseconds.
  const base::Histogram& apply_us() const { return apply_us_; }

 private:
  // -- PeerHandler --------------------------------------------------------------------------------
  paxos::Hello hello() const override { return node_.hello(); }
  std::optional<paxos::Refusal> on_hello(const paxos::Hello& peer) override;
  void on_refused(base::NodeId by, const paxos::Refusal& refusal) override;
  bool is_early(const paxos::Hello& peer, const paxos::Refusal& refusal) const override;
  void on_message(base::NodeId from, paxos::Message message) override;
  void on_peer_lost(base::NodeId peer) override;

  void dial_members(const Config& config);
  void join(const Config& config);
  void follow_members();

  // -- the turn -----------------------------------------------------------------------------------
  bool end_turn();
  void finish_node(base::Instant now);
  bool carry_out();
  void tell_peers_and_disk();
  // Returns whether anybody was answered.
  bool answer_calls();
  void drain_writer();
  void drain_snapshots(store::Finished& finished, base::Instant now);
  void carry_out_snapshots();
  void carry_out_comparison();
  void drain_damage(store::Finished& finished, base::Instant now);
  void look_for_damage(base::Instant now);
  // The present moment, for an event that came just now; says that the node has something to
  // finish.
  base::Instant event();

  // -- what people are told -----------------------------------------------------------------------
  void note_cell(base::CellId met);
  void time_commits(base::Instant now);
  base::Instant awake_since(base::Instant now) const;
  void follow_space();
  void add_disk_facts(DiskFacts& disk, base::Instant now);

  // Ends the process once everything handed to the writer is on the disk.
  [[noreturn]] void end_refused(const std::string& reason, const char* event = nullptr);
  // The files that this process writes into are no longer those of the data directory.
  [[noreturn]] void end_replaced(const std::string& what);

  struct Timer;

  rpc::EventLoop& loop_;
  const base::NodeId id_;
  const std::string data_dir_;
  std::optional<std::filesystem::file_time_type> backup_at_;
  const base::Duration heartbeat_;
  CallTable calls_;
  node::Node node_;
  node::Effects fx_;  // of this turn; empty between turns
  bool fed_ = true;   // the node was given an event since the last finish_turn()
  Timer* timer_;      // freed in its close callback
  const std::unique_ptr<Gate> gate_;
  Peers peers_;
  uint64_t dialled_ = 0;  // the version of the contacts that peers_ was last told of
  const std::shared_ptr<store::SpaceReserve> space_;
  DiskHealth disk_;
  std::unique_ptr<store::WriterThreads> writer_;
  std::unique_ptr<DiskWatch> watch_;
  BackupReaders backups_;
  DamageWatch damage_;
  std::function<void()> on_mendable_;
  std::function<void(paxos::FoundPropose)> on_found_above_;
  std::shared_ptr<locks::LockTable> loaded_;  // of the snapshot that the writer checks
  EventPolls event_polls_;
  std::unique_ptr<RecordQuestions> questions_;
  std::unique_ptr<Joiner> joiner_;  // as long as this node hasn't joined
  NodeNews news_;
  base::Histogram apply_us_;

  // For add_facts().
  std::vector<Start> starts_;
  base::Instant turn_due_ = base::kNever;
  base::Instant awake_since_;
  base::Slot chosen_;  // at the end of the last turn
  std::optional<base::Instant> uncommitted_since_;
  std::optional<base::Instant> recording_since_;
  PeerHistory history_;
  base::Instant disk_tried_at_;  // by a write to log.db, or a test write
  bool wants_probe_ = false;     // the node's health was asked for since then
  const rpc::Server* server_ = nullptr;
  uint64_t rejected_ = 0;  // connections, at the last look
  base::Instant full_until_;
  base::CellId other_cell_;
  base::Instant met_other_cell_at_;
};

}  // namespace holdfast::daemon
