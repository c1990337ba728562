// Machine: one simulated computer. Its process is a real Node, driven as the daemon's driver does
// it, on a clock and a disk of its own.
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "lockcore/node/node.h"
#include "tests/sim/checkers/ending_checker.h"
#include "tests/sim/clock.h"
#include "tests/sim/disk.h"
#include "tests/sim/network.h"
#include "tests/sim/options.h"
#include "tests/sim/oracles.h"
#include "tests/sim/scene.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class Links;

// What a client's call gets back. `unreachable`: the process died before it answered.
struct CallResult {
  bool unreachable = false;
  std::optional<locks::Answer> answer;  // of a command
  std::optional<node::RenewReply> renewal;
  std::optional<node::ReadReply> read;
  std::optional<node::AdminReply> admin;
  base::Revision revision;  // of the state that a read saw
};
using CallDone = std::function<void(const CallResult&)>;

// Something that happens in the process's loop.
using Event = std::function<void(node::Node&, base::Instant now, node::Effects&)>;
using Ask = std::function<void(node::Node&, node::ClientRef, base::Instant, node::Effects&)>;

class Machine {
 public:
  Machine(World& world, const Options& options, Oracles& oracles, Network& network, Links& links,
          std::shared_ptr<SnapshotImages> images, base::NodeId id);

  base::NodeId id() const { return id_; }
  const Options& options() const { return options_; }
  std::string name() const { return sim::name(id_); }
  bool up() const { return node_ != nullptr; }
  bool stands_still() const { return still_ > 0; }
  bool deaf() const { return deaf_; }            // suspended: what is sent to it is lost
  uint64_t process() const { return process_; }  // counts starts
  node::Node* node() { return node_.get(); }
  const node::Node* node() const { return node_.get(); }
  Disk& disk() { return *disk_; }
  const Disk& disk() const { return *disk_; }
  base::Instant now() const { return clock_.read(world_.now()); }

  // Runs `what` as an event of the process's loop, if that is still the same process; after the
  // standstill if it stands still.
  template <class What>
  void deliver(uint64_t process, What&& what) {
    if (!node_ || process_ != process || world_.failed()) return;
    if (still_ > 0) {
      backlog_.emplace_back(now(), std::forward<What>(what));
      return;
    }
    what(*node_, now(), *fx_);
    plan_turn();
  }
  // A client's call, as such an event. `key` is that of a command. `done` runs at the end of the
  // turn that answers it, while the node is as the answer says.
  node::ClientRef call(base::AnswerKey key, const Ask& ask, CallDone done, bool here = false);
  // In the event of such a call: it brings a command, or renews leases.
  void command(node::ClientRef call, locks::Command command, node::Effects& fx);
  void renew(node::ClientRef call, const node::RenewRequest& request, node::Effects& fx);
  // Nobody waits for it any more.
  void drop(node::ClientRef call);
  // In an event: this connection with a client has ended.
  void disconnect(uint64_t via, node::Effects& fx);
  // Told when a process has ended.
  void set_on_end(std::function<void()> on_end) { on_end_ = std::move(on_end); }

  // -- what happens to it -------------------------------------------------------------------------
  void start();  // unless its disk is full
  void crash();
  // In its next turn that has effects the process dies after so many of them.
  void crash_within_turn(uint32_t effects) { dies_after_ = effects; }
  void crash_installing(bool on) { dies_installing_ = on; }
  void crash_leading(bool on) { dies_leading_ = on; }
  void crash_amid(Exchange exchange, bool on);
  void on_exchange(Exchange exchange);  // a message of it, from or to this node, has arrived
  void on_slow_link() { slow_link_at_ = world_.now(); }  // the node is shown that one is alive
  void stand_still(bool deaf);
  void go_on();  // one reason less; after the last, what came meanwhile is delivered
  void set_clock_factor(double factor);
  void jump_wall_clock(int64_t ms) { wall_ms_ += ms; }
  void stall_disk(int64_t until) { disk_stalled_until_ = until; }
  void slow_disk(int64_t ms) { disk_slower_ms_ = ms; }  // each operation; 0: no longer
  void fill_disk(bool full) { disk_full_ = full; }
  // From its next start on it runs a build that knows this feature level.
  void install(base::FeatureLevel level) { level_ = level; }
  void wipe_disk();     // while it is down
  void replace_disk();  // the same, if it is of no cell yet: nobody counts on what was on it
  void damage_log();    // a row or a few; while it runs they are found after a while
  void lose_rows();     // all of them, while it is down
  void damage_state();  // while it is down
  // Its state, as it finds while it runs; what is left of it goes with the process.
  void damage_record();
  bool is_damaged() const {
    return disk_->is_damaged() || has_damaged_record_ || (node_ && node_->replica().mending());
  }
  void spoil_snapshots(bool on) { spoils_snapshots_ = on; }  // whoever gets its state can't use it
  bool spoils_snapshots() const { return spoils_snapshots_; }
  // An older copy of its directory, while it is down. It starts while the others would notice.
  void put_back(std::unique_ptr<Disk> copy, std::function<bool(const Disk&)> is_noticed);
  void end_disk_faults();
  // True time: of its start, or the end of its last standstill; and of its process's last end.
  int64_t resumed_at() const { return resumed_at_; }
  int64_t leads_since() const { return leads_since_; }  // in its last ballot as the leader
  int64_t ended_at() const { return ended_at_; }
  // Something has happened to it: all that it holds is looked at after its next turn.
  void look_soon() { look_due_ = true; }
  // At once.
  void look_at_all();

  // A call that waits since before `since` (true time), in words. `queued_too`: also one that
  // stands in a lock's queue.
  std::optional<std::string> call_since(int64_t since, bool queued_too) const;

 private:
  struct Call {
    CallDone done;
    int64_t since;  // true time
    base::AnswerKey key;
    bool here;                // a read that whichever node answers
    base::Slot applied;       // anywhere, when it came
    base::Principal by = {};  // of a command
  };

  std::unique_ptr<Disk> new_voters_disk();
  std::unique_ptr<Disk> new_disk(Disk::OnDurable on_durable, Disk::OnMended on_mended);
  node::Options node_options();
  void forget(const char* how);
  void check_remainders();
  void plan_turn();
  void finish_turn();
  void look(base::Slot before);
  void carry_out();
  void carry_out(node::Effects& fx);
  void tell_peers_and_disk();
  void answer_calls(node::Effects& fx);
  void answer(node::ClientRef ref, const CallResult& result);
  void follow_members();
  void check_confirmed(node::ClientRef ref, bool is_error);
  void check_leader();
  void crash_in(int64_t ns, int64_t most_down_ns);
  int64_t draw_below(int64_t most) {
    return static_cast<int64_t>(random_.below(static_cast<uint64_t>(most)));
  }
  void check_age();
  void check_log_length();
  bool may_end_for(std::string_view reason) const;
  void end_refused(const std::string& reason);
  bool dies_here();  // in the middle of a turn's effects
  void plan_tick();
  int64_t disk_delay(int64_t times = 1);  // `times` as long as an fsync
  void write_log();
  void finish_log_write(uint64_t process);
  void write_state(bool compare);
  void write_next_state();
  void compare_state();
  void read_log(paxos::LogRead read);
  void verify_log(uint64_t process);
  void carry_out_snapshots(node::Effects& fx);
  void check_snapshot(base::SnapshotId id, node::Node& node, base::Instant now, node::Effects& fx);
  void check_patience();
  void do_state_tasks();
  void after_disk(Event what);

  World& world_;
  const Options& options_;
  Oracles& oracles_;
  Network& network_;
  Links& links_;
  const base::NodeId id_;
  base::Random random_;
  base::Random barriers_;
  base::Random looks_;
  base::Random resumes_;
  SkewedClock clock_;
  const std::shared_ptr<SnapshotImages> images_;
  base::FeatureLevel level_;
  std::unique_ptr<Disk> disk_;
  std::function<bool(const Disk&)> is_noticed_;  // of a disk that was put back
  int64_t wall_ms_ = 0;                          // by how much its wall clock is wrong
  bool wild_clock_ = false;                      // it ran beyond ε at some time

  // -- the process. Nothing of it outlives a crash.
  std::unique_ptr<node::Node> node_;  // null: down
  uint64_t process_ = 0;
  int still_ = 0;  // for so many reasons
  bool deaf_ = false;
  std::vector<std::pair<base::Instant, Event>> backlog_;  // what came while it stood still
  std::optional<base::Instant> arrived_;  // when what is handled now came, if that was such a time
  // What the turn at hand brings about. Of the two one is filled while the other is carried out:
  // so they keep their buffers.
  std::array<node::Effects, 2> effects_;
  node::Effects* fx_ = &effects_[0];
  bool turn_planned_ = false;
  int64_t tick_planned_at_ = -1;   // true time of the earliest planned tick; -1: none
  size_t log_group_ = 0;           // writes in the log transaction under way; 0: there is none
  std::deque<bool> state_writes_;  // under way: whether the nodes are compared after it
  std::deque<Event> state_tasks_;  // of snapshots
  bool doing_state_task_ = false;
  std::optional<uint32_t> dies_after_;
  bool dies_installing_ = false;
  bool dies_leading_ = false;
  std::set<Exchange> dies_amid_;
  bool dying_ = false;
  node::ClientRef next_ref_ = 1;
  std::map<node::ClientRef, Call> calls_;
  std::function<void()> on_end_;

  // -- for the oracles. All by true time.
  int64_t resumed_at_ = 0;
  int64_t ended_at_ = 0;
  int64_t leads_since_ = 0;
  int64_t asks_since_ = 0;       // the last turn in which it had no ballot of its own
  int64_t keeps_office_at_ = 0;  // it handed over to nobody then
  base::Ballot leads_in_;
  int long_log_writes_ = 0;  // in a row that left the log longer than it may be
  int64_t log_long_since_ = 0;
  uint64_t longest_log_ = 0;
  std::array<int64_t, 2> refused_at_{-1, -1};  // the last snapshots that couldn't be used
  int64_t snapshots_ = 0;                      // that this process installed
  std::optional<int64_t> slow_link_at_;
  int restarts_refused_ = 0;
  uint64_t linked_ = 0;      // its contacts when its links were last looked at
  bool look_due_ = true;     // at its invariants and at all of its state
  base::Slot told_applied_;  // the oracles know of what is applied through here
  EndingChecker endings_;

  bool spoils_snapshots_ = false;
  bool has_damaged_record_ = false;
  int64_t disk_stalled_until_ = 0;
  int64_t disk_slower_ms_ = 0;
  bool disk_full_ = false;
  bool calm_ = false;  // faults have ended
};

}  // namespace holdfast::sim
