// Node's inside, shared by its source files. Nobody else includes this.
//
//   node.cc            events and the order of a turn
//   member_changes.cc  membership changes and transfers
//   leadership.cc      becoming active, stepping down, proposing, expiring
//   clients.cc         commands, renewals and reads of clients
//   deferred_calls.cc  calls between two leaders
//   apply.cc           applying chosen slots, recording them
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "lockcore/base/random.h"
#include "lockcore/locks/lock_table.h"
#include "lockcore/node/active_leader.h"
#include "lockcore/node/cell_clock.h"
#include "lockcore/node/node.h"
#include "lockcore/node/waiting.h"

namespace holdfast::node {

bool has_force(const locks::Batch& batch);

struct Node::State {
  State(Options options, base::RecoveredLog log, locks::LockTable table, base::Instant now);

  // -- leadership.cc ------------------------------------------------------------------------------
  bool is_active() const;
  // Compares what the replica is with what this node acts as. Called whenever an event may have
  // changed the role, before anything else is done in a role.
  void follow_role(Effects& fx);
  void become_active(base::Instant now, Effects& fx);
  void step_down(Effects& fx);
  void propose_new_leader(base::Instant now, WallClock wall, Effects& fx);
  void forgive_pause(base::Instant now);
  void expire(base::Instant now);
  void advance_time(base::Instant now);
  void propose_slice(base::Instant now, Effects& fx);
  void end_cancelled_opens(const locks::Batch& batch, base::Instant now);
  void hold_back_closes(const locks::Batch& batch, base::Instant now);
  void tell(const locks::Reply& reply, Effects& fx);
  void tell_queued(const locks::Batch& batch, Effects& fx) const;
  void checkpoint(base::Instant now);
  std::optional<uint64_t> next_time_to_propose_ms() const;  // cell time
  base::Instant next_time_to_propose() const;               // the same; kNever: none
  void seal_batches(base::Instant now, WallClock wall, Effects& fx);
  void fill_slots(base::Instant now, WallClock wall, Effects& fx);
  uint64_t cell_time_ms(base::Instant now) const;  // for a batch
  // For ages; of a node that doesn't lead, as far as it knows.
  uint64_t known_cell_time_ms(base::Instant now) const;
  base::Error not_leader() const;

  // -- forced_delays.cc ---------------------------------------------------------------------------
  // The batch is applied. `before`: the revision before it.
  void follow_forces(const locks::Batch& batch, base::Revision before, base::Instant now);
  void assume_force();  // the table was read from a record
  bool may_force_be_untold() const;

  // -- clients.cc ---------------------------------------------------------------------------------
  void take_command(ClientRef ref, locks::Command&& command, Effects& fx);
  void use_ticket(const locks::Command& first);    // tickets.cc
  void finish_tickets(const locks::Batch& batch);  // likewise
  void take_renewal(ClientRef ref, RenewRequest&& asked, base::Instant now, Effects& fx);
  void take_read(ClientRef ref, Effects& fx);
  void answer_reads(Effects& fx);
  void answer_reads_here(base::Instant now, Effects& fx);
  void look_up(ClientRef ref, locks::Command&& command, Effects& fx);
  // Notes in `call` if the rules refuse its lease number `i`.
  bool is_refused(RenewCall& call, uint32_t i, base::LeaseId lease,
                  const base::Principal& by) const;
  void answer_lookup(LookupCall& call, Effects& fx);
  void propose_command(ClientRef ref, locks::Command&& command, Effects& fx);
  void answer_confirmed(base::Instant now, Effects& fx);
  void answer_renewal(RenewCall&& call, Effects& fx);
  void answer_held_renewals(Effects& fx);
  bool must_end_checkpoint(base::LeaseId lease);
  // Queues a call for the next confirm round. False: too many wait already.
  bool wait_for_confirm(decltype(ConfirmWait::call) call);
  void draw_confirm();
  void limit_held_renewals(Effects& fx);

  // -- deferred_calls.cc --------------------------------------------------------------------------
  struct CommandArrival {
    ClientRef ref = 0;
    locks::Command command;
  };
  struct RenewArrival {
    ClientRef ref = 0;
    RenewRequest request;
  };
  using Arrival = std::variant<CommandArrival, RenewArrival, ReadCall>;
  base::Duration patience() const;
  bool keep_arrival(Arrival arrival);
  void let_in(base::Instant now, Effects& fx);
  void redirect_calls_of(ActiveLeader& former);
  void redirect_when_due(base::Instant now, Effects& fx);
  void redirect_now(Effects& fx);

  // -- member_changes.cc --------------------------------------------------------------------------
  // `leaves`: so that this node can be removed.
  void begin_transfer(ClientRef ref, base::NodeId to, bool leaves, base::Instant now, Effects& fx);
  void answer_transfer(base::Instant now, Effects& fx);
  void decide_change(const AdminCall& call, base::Instant now, Effects& fx);
  // Why no command of this level can be proposed; nothing: it can.
  std::optional<base::Error> refuse_level(base::FeatureLevel needed) const;
  // The same while the disks are nearly full (growth.cc).
  std::optional<base::Error> refuse_growth(const locks::Body& body) const;
  // Takes such commands out of a batch that is being sealed, and answers them.
  void drop_growth(locks::Batch& batch, Effects& fx);
  bool takes_early_acquires() const;
  void drop_early_acquires(locks::Batch& batch, Effects& fx);
  base::Slot propose_empty_batch(base::Instant now, WallClock wall, Effects& fx);
  bool test_new_majority(base::Instant now, WallClock wall, Effects& fx);
  void propose_change(base::Instant now, WallClock wall, Effects& fx);
  void on_reconfigured(base::Slot slot, base::Instant now, Effects& fx);

  // -- restore_wait.cc ----------------------------------------------------------------------------
  std::optional<uint64_t> restore_wait_end_ms() const;  // in cell time; nullopt: there is no wait
  bool has_restore_drain() const;
  // Rejects or replaces a command that would get around the wait.
  std::optional<base::Error> enforce_restore_wait(locks::Body& body) const;
  void end_restore_wait(base::Instant now);
  void note_proposed(const locks::Command& command);
  void follow_restore_wait(const locks::Batch& own);

  // -- apply.cc -----------------------------------------------------------------------------------
  void apply_chosen(base::Instant now, Effects& fx);
  void apply_entry(const base::Entry& entry, base::Instant now, Effects& fx);
  void tell_applied(const locks::Batch* own, base::Instant now, Effects& fx);
  void finish_endings(const locks::Batch& batch);
  void finish_checkpoints(const locks::Batch& batch, base::Instant now);
  unsigned backlog_percent() const;  // of what one write of state.db may hold
  bool can_record() const;
  bool must_record_first(base::Instant now) const;
  void record(base::Instant now, Effects& fx);
  // Once nothing is being recorded, names the snapshot that waits the current state.
  void install_snapshot(base::Instant now, Effects& fx);
  // And once that is durable, goes on from it.
  void adopt_snapshot(base::Instant now, Effects& fx);

  const Options options;
  paxos::Replica replica;
  locks::LockTable table;
  base::Random random;
  base::Instant apply_due = base::kNever;  // more is chosen than one turn applies
  size_t waits_applied = 0;                // in this turn: commands that may wait
  bool applies_later = false;              // a follower's last turn left it to the next one
  bool halted = false;  // met a value that it can't read: applies nothing any more
  CellClock cell_clock;
  struct {
    base::Ballot leader;
    uint64_t cell_ms = 0;
  } last_force;  // the last forced release that began a lock-delay

  // -- recording. recorded <= table.meta().applied; recorded <= replica.durable_upto().
  base::Slot recorded;
  base::Slot recording;                     // handed to the driver, not yet confirmed; 0: none
  base::Instant record_due = base::kNever;  // kNever: all that is applied is being recorded
  // A barrier that was applied, to be recorded before anything behind it is applied; 0: none.
  base::Slot barrier;
  base::Slot record_soon;  // through here somebody waits for it
  struct Backlog {
    uint64_t events = 0;
    uint64_t command_bytes = 0;
  } backlog;  // applied since the last write was handed to the driver
  bool keeps_records_small = false;

  // -- a snapshot that is checked, not yet in use. While it is being installed nothing is applied
  // or recorded.
  std::optional<CheckedSnapshot> snapshot;
  bool installing = false;  // handed to log.db

  // -- leading
  base::Ballot led;     // the ballot whose NewLeader was proposed here; 0: this node doesn't lead
  base::Slot led_slot;  // where; one that stands elsewhere is somebody else's word
  std::optional<ActiveLeader> leader;  // from when that NewLeader is applied

  // Not the active leader's: the transfer is over when another one leads.
  struct PendingTransfer {
    AdminCallers callers;
    base::NodeId to;
    bool leaves = false;  // so that this node can be removed: the next leader is to be asked
    base::Instant until;
  };
  std::optional<PendingTransfer> transfer;

  // Reads that are answered here while another node leads, or nobody. First they wait for its word,
  // then for the slot that it named. Numbers, times and slots ascend.
  struct ReadHere {
    ClientRef ref = 0;
    uint64_t number = 0;
    base::Instant since;
  };
  base::Instant deadline_of(const ReadHere& read) const;
  std::deque<ReadHere> asked_reads;
  std::deque<ReadCall> indexed_reads;

  // Calls that came to a leader that isn't active yet; empty unless the replica leads.
  std::vector<Arrival> arrivals;
  base::Instant arrivals_until = base::kNever;  // kNever: not looked at yet
  // Calls that are told notLeader as soon as it is known who leads instead.
  struct ToRedirect {
    std::vector<ClientRef> commands, renewals, reads, admin;
    base::Instant until = base::kNever;  // kNever: not looked at yet

    bool empty() const {
      return commands.empty() && renewals.empty() && reads.empty() && admin.empty();
    }
  };
  ToRedirect to_redirect;

  Counters counters;
  locks::Applied applied_scratch;
};

}  // namespace holdfast::node
