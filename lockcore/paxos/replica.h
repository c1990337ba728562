// Replica: one node's part in Multi-Paxos. Events in, effects out (N1).
//
// Contract between the replica and whoever drives it:
//  1. Every on_<event> appends to Effects; finish_turn() after the events of one turn gathers what
//     is to be sent. The driver carries the effects out before it waits for the next event.
//  2. `writes` go to log.db in order. on_written(id) is called when that write, and so every write
//     with a smaller id, is durable. The replica itself keeps back what may only be said after a
//     write (P2), so nothing in `messages` ever has to wait.
//  3. Messages may be lost, delayed, repeated and reordered; they come from admitted peers only:
//     on_hello() is called first on every new link, and a refused peer's messages are dropped.
//  4. Entries become known chosen in order; next_chosen() hands them out once each, in slot order.
//  5. `now` never goes backwards. All state but what `writes` carried is volatile.
// Not thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lockcore/base/error.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/log_row.h"
#include "lockcore/base/time.h"
#include "lockcore/paxos/message.h"

namespace holdfast::paxos {

enum class Role : uint8_t {
  kFounding,  // the cell isn't founded yet: says nothing, promises nothing
  kFollower,
  kProbing,    // asks whether a quorum would promise (P7)
  kCandidate,  // phase 1
  kLeader,     // phase 1 done; active once its NewLeader is applied, which Node watches
};
const char* role_name(Role role);

// What the other nodes' clocks say of this one's (clock_watch.h).
enum class ClockVerdict : uint8_t {
  kUnknown,   // too little is known
  kFine,      // a majority, with it, agrees
  kDisputed,  // somebody's runs otherwise, and no majority says whose is wrong
  kOdd,       // a majority agrees against it: this node doesn't lead
};

struct Options {
  base::NodeId self;
  // What this build knows; else only in tests.
  base::FeatureLevel level = base::kFeatureLevel;
  std::string address;                // what peers are told
  std::vector<base::Member> cluster;  // --cluster: ids and addresses, for founding only
  base::Duration heartbeat = base::Duration::from_ms(50);
  base::Duration election = base::Duration::from_ms(500);
  // How long voters that a commit doesn't need may lag behind those that it does; zero: every
  // message goes to everybody at once.
  base::Duration rest_delay = base::Duration::from_ms(5);
  // Of the log behind what is recorded, see trim.h.
  uint64_t log_slots = base::kDefaultLogSlots;
  uint64_t log_bytes = base::kDefaultLogBytes;
  size_t snapshot_part_bytes = base::kSnapshotPartBytes;
  // Of entries: in a part of a promise or an answer to a Fetch; and of those applied, in memory.
  size_t message_bytes = base::kMaxFetchBytes;
  size_t log_cache_bytes = base::kLogCacheBytes;
  uint64_t random_seed = 0;
  uint64_t process_nonce = 0;  // random per process start
  base::CellId new_cell;       // random: the cell's id, should this node propose founding
  bool join = false;           // --join: with an empty disk it waits to be told of a living cell
  // Of a node without a cell: cells that gave way to the one that it founds gave out revisions
  // through here. Of one that has the founding record: where that cell begins.
  base::Revision given_out;
};

// Reads rows of log.db that are no longer in memory; answered by on_log_read(id, ...).
struct LogRead {
  uint64_t id = 0;
  base::Slot from;
  base::Slot to;         // inclusive
  size_t max_bytes = 0;  // at least one entry is returned if there is one
};

// Reads a part of a snapshot of state.db; answered by on_snapshot_read(), also if there is none.
struct SnapshotRead {
  base::NodeId peer;        // for whom
  base::SnapshotId id = 0;  // 0: one that is being read already, or else a new one
  uint64_t offset = 0;
  size_t max_bytes = 0;
  // Of an id of 0: one of a slot below this is no good, since the log doesn't go on from there.
  base::Slot at_least;
};

// All parts of this snapshot are stored: it is to be checked, synced and loaded. What comes of it
// is told by on_snapshot_checked().
struct SnapshotCheck {
  base::SnapshotId id = 0;
  base::Slot slot;
};

// How far a leader may count on another node, wherever it counts nodes.
enum class Presence : uint8_t {
  kSilent,  // it isn't linked, or hasn't answered for an election timeout
  kMends,   // it answers, but neither promises nor accepts (P11)
  kVotes,   // or would, if it is a learner
};

// Things that people should be told; the driver logs them. Never one per request.
struct Notice {
  enum class Level : uint8_t { kInfo, kWarning, kError } level = Level::kInfo;
  std::string text;
};

struct Effects {
  std::vector<Outgoing> messages;
  std::vector<base::LogWrite> writes;
  std::vector<LogRead> reads;
  std::vector<SnapshotRead> snapshot_reads;
  std::vector<base::SnapshotPart> snapshot_writes;  // in order; each one on_snapshot_stored()
  std::optional<SnapshotCheck> snapshot_check;
  std::vector<Notice> notices;
  // P10: the node's first state isn't an empty one. The driver stores it together with this record,
  // in one write (store/new_cell.h), and makes the node anew of what is on the disk then. This one
  // does nothing any more.
  std::optional<FoundPropose> found_above;
  bool role_changed = false;         // role(), leader() or ballot() changed
  std::optional<std::string> fatal;  // the process must end with this reason (P10, exit 78)
  void clear();
};

// Why a peer's hello was refused: told to the peer, which must not count on this node.
struct Refusal {
  std::string reason;
  bool disk_lost = false;  // the peer must never vote again with this directory (P10)
  // P9: the peer was removed, and may end once so many nodes say so by this configuration, which
  // the refuser has recorded. 0: that is not why.
  uint32_t removal_votes = 0;
  base::ConfigVersion removed_by;
  // The peer's build doesn't know this level, which the cell uses. 0: that is not why.
  base::FeatureLevel needs;
  base::CellId cell;  // the refuser's; 0: it has none, or is of an older version
  // What it said of itself on the same occasion; null: nothing.
  std::shared_ptr<const Hello> hello = nullptr;
};

class Replica {
 public:
  // `applied`: the slot through which state.db is recorded; everything through it is chosen.
  // `recorded`: who belongs to the cell by then; version 0: its founders.
  Replica(Options options, base::RecoveredLog recovered, base::Slot applied, base::Instant now,
          const base::Config& recorded = {});
  ~Replica();
  Replica(Replica&&) noexcept;

  // -- links -------------------------------------------------------------------------------------
  Hello hello() const;  // to be said on every new link
  // A peer's hello. nullopt: admitted; its messages may come.
  std::optional<Refusal> on_hello(const Hello& peer, base::Instant now, Effects& fx);
  // A peer refused us: fatal if the disk is lost, else a notice (once per reason).
  void on_refused(base::NodeId by, const Refusal& refusal, base::Instant now, Effects& fx);
  // Where this member was dialled a node answers whose cell is ahead of ours; see succession.h.
  void on_cell_ahead(base::NodeId member, const Hello& peer, base::Instant now, Effects& fx);
  // The last link with this peer closed; if it led, "heard from the leader" is cleared (P7).
  void on_peer_lost(base::NodeId peer, base::Instant now, Effects& fx);
  // More bytes have come of a message that this peer began to send a heartbeat ago, or earlier. To
  // be called about once a heartbeat while that goes on.
  void on_receiving(base::NodeId from, base::Instant now, Effects& fx);

  // -- events ------------------------------------------------------------------------------------
  void on_message(base::NodeId from, Message message, base::Instant now, Effects& fx);
  void on_tick(base::Instant now, Effects& fx);
  void on_written(base::WriteId id, base::Instant now, Effects& fx);
  void on_log_read(uint64_t read_id, std::vector<base::Entry> entries, base::Instant now,
                   Effects& fx);
  // A row of log.db fails its checksum (P11), as a reading or a verification found: a reading ends
  // before it.
  void on_log_damaged(base::Slot slot, base::Instant now, Effects& fx);
  void on_record_damaged();  // state.db, the same; see may_lose_record()
  // Little room is left on this node's disk, or no longer so: see room().
  void on_space(bool is_short, base::Instant now);
  // -- snapshots, see snapshot.h -----------------------------------------------------------------
  void on_snapshot_read(base::NodeId peer, base::SnapshotId asked, base::SnapshotPart part,
                        base::Instant now, Effects& fx);
  void on_snapshot_stored(base::SnapshotId id, uint64_t upto, base::Instant now, Effects& fx);
  // It can't be used, for this reason.
  void on_snapshot_refused(base::SnapshotId id, const std::string& why, base::Instant now,
                           Effects& fx);
  // It is checked and on the disk under this name: makes it the current one, in one write to
  // log.db. False: it is no longer wanted. Nothing may be applied until installed() is its slot.
  bool install_snapshot(base::SnapshotId id, const std::string& state_file, base::Instant now,
                        Effects& fx);
  // The newest snapshot that was installed, durably, in this process.
  base::Slot installed() const;

  // For people alone (wall_clocks.h): what this machine's shows now.
  void set_wall_clock(uint64_t unix_ms, base::Instant now);
  // Sends what this turn gathered: accepts, a confirm round if one is wanted, fetches.
  void finish_turn(base::Instant now, Effects& fx);
  // When on_tick should be called at the latest.
  base::Instant next_tick() const;
  // When a leader's word last came, or, if this node leads, a quorum's: what it knows was all there
  // was then, or soon before.
  base::Instant followed_at() const;

  // -- the leader's use --------------------------------------------------------------------------
  // Proposes a value; role() must be kLeader and can_propose() true. The first proposal of a ballot
  // must be kNewLeader (P3). The ballot and the slot are the replica's to choose.
  base::Slot propose(base::EntryKind kind, std::string value, base::Instant now, Effects& fx);
  // The log of a voter may end above all that is proposed; if it lost rows to damage, it needs
  // something chosen there (P11). How many slots are to be filled, with whatever does nothing.
  uint64_t slots_to_fill() const;
  base::Slot next_slot() const;  // of the next proposal
  bool can_propose() const;      // leader, and fewer than kMaxSlotsInFlight slots under way
  bool writer_idle() const;      // no write of this node is under way: time to seal a batch (P12)
  // P8: draws (or joins) a round whose counter is newer than everything sent so far, and so newer
  // than whatever arrived before this call. Compare with confirmed().
  base::Confirm want_confirm();
  base::Confirm confirmed() const;  // a quorum echoed this counter in the present ballot

  // -- handing over (P7) -------------------------------------------------------------------------
  // Leave for this voter to take over; 0: for the one that is furthest. Nothing more is proposed
  // until another node leads, or, without that, for an election timeout. Or why not.
  std::optional<base::Error> hand_over(base::NodeId to, base::Instant now, Effects& fx);
  std::optional<base::NodeId> handing_over() const;  // to whom

  // -- membership (P9, P10) ----------------------------------------------------------------------
  // The entry at `slot`, a Reconfigure, is applied, and this is what holds behind it: the old
  // configuration if the entry came too late; of version 0 if that is still the founders'. A leader
  // wins a new ballot before it proposes again.
  void on_reconfigured(base::Slot slot, const base::Config& config, base::Instant now, Effects& fx);
  // A living cell, whose configuration this is, has made this empty node a learner.
  void on_joined(const base::Config& config, base::Instant now, Effects& fx);

  // -- what is known -----------------------------------------------------------------------------
  // The next entry known chosen and not yet handed out, in slot order.
  std::optional<base::Entry> next_chosen();
  // Node tells what it has applied and recorded: bounds memory, answers peers' questions.
  void set_progress(base::Slot applied, base::Slot recorded);

  Role role() const;
  base::Ballot ballot() const;  // led, or of the leader followed; else the promise
  base::Ballot promised() const;
  base::NodeId leader() const;  // 0: unknown
  // Nobody is known to lead, but somebody, perhaps this node, is about to: asks for promises, with
  // our leave or our promise.
  bool expects_leader() const;
  base::Slot chosen_upto() const;
  base::Slot first_retained() const;  // below it the log is trimmed
  base::Slot durable_upto() const;    // every slot through here is durable in this node's own log
  // P11: damage cost this node rows or its record; it neither promises nor accepts before the
  // others have told it what was chosen, through this slot. nullopt: it is whole.
  std::optional<base::Slot> mending() const;
  // Of several nodes with a damaged record one after the other may begin anew with an empty one:
  // whether it is this one's turn, and the others can do without it and have a whole record.
  bool may_lose_record() const;
  // Whether all nodes that are connected know locks::Batch::compare.
  bool all_compare() const;
  // Whether a quorum's disks have room for what is added; asked of a leader (space_watch.h).
  struct Room {
    std::vector<base::NodeId>
        without;                // whose disks are nearly full, if there isn't; none: there is
    bool is_undecided = false;  // another node may have taken over in a moment
  };
  Room room() const;
  // How far the snapshot is that this node is sent; nullopt: it is sent none.
  struct SnapshotProgress {
    base::NodeId source;
    uint64_t stored = 0, total = 0;  // bytes; total is 0 until the source has answered
  };
  std::optional<SnapshotProgress> snapshot_progress() const;
  const base::Config& config() const;
  // Whom to keep links with: the members, and, if this node lags, those of a newer configuration
  // that introduced themselves. contacts_version() changes whenever they may have.
  std::vector<base::Member> contacts() const;
  uint64_t contacts_version() const;
  base::FoundingState founding() const;
  std::string waiting_for() const;  // while founding: whom it waits for, in words; else empty

  struct PeerView {
    base::NodeId node;
    bool connected = false;
    base::Instant heard_at;  // when it last answered this leader; kNever: not in this ballot
    base::Slot accepted, chosen, applied, recorded;  // as last heard
    base::FeatureLevel level;                        // of its build; 0: it isn't connected
    std::optional<base::Duration> round_trip;        // of the last question that it answered
    std::string refusal;  // why one of the two refused the other, if it isn't connected
  };
  std::vector<PeerView> peers() const;
  // As this leader sees it, or itself.
  Presence presence(base::NodeId node, base::Instant now) const;
  uint64_t proposals() const;  // of new slots, in this process
  // A write has been under way for so long that this disk can't be counted on.
  bool disk_stalled(base::Instant now) const;

  // This node's clock, by those of the others.
  struct ClockView {
    ClockVerdict verdict = ClockVerdict::kUnknown;
    std::string trouble;  // whom it disagrees with, in words; empty: nobody
    // How fast it runs, as a multiple of the leader's: between these. Nothing: it isn't known.
    std::optional<std::pair<double, double>> against_leader;
    std::string wall_trouble;  // whose wall clocks differ from this node's by more than a second
  };
  ClockView clock() const;

  // -- reads where this node doesn't lead, see read_index.h --------------------------------------
  // Asks the leader for the slot from which on a read that came before this call may be answered,
  // and says under which number. Once read_index().number isn't below that, .slot is the answer.
  uint64_t want_read_index();
  struct ReadIndex {
    uint64_t number = 0;
    base::Slot slot;
  };
  ReadIndex read_index() const;

  // Checks the invariants and aborts with the broken one. For tests and the simulator.
  void check_invariants() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace holdfast::paxos
