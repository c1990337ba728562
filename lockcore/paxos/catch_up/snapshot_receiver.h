// SnapshotReceiver: downloads another node's state.db when that node has trimmed the slots that
// this node lacks (P6, S4).
//
//   request() -> parts arrive and are stored -> the driver checks the file -> one write installs it
//
// The receiver requests more parts as it stores the earlier ones. The write that installs the
// snapshot puts the new state file's name into log.db, and deletes the rows through the snapshot's
// slot. Later rows and the promise are kept. Nothing changes until that write is durable, so a
// crash leaves either the old state or the new state, each with its log.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/members/slow_link.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class SnapshotReceiver {
 public:
  explicit SnapshotReceiver(const Options& options)
      : heartbeat_(options.heartbeat),
        election_(options.election),
        part_bytes_(options.snapshot_part_bytes) {}

  // `source` has trimmed the slot after `chosen_upto`. Starts a download, unless one is running.
  void request(const Peer& source, const Membership& members, base::Slot chosen_upto,
               base::Instant now, Effects& fx);
  // Returns true if the snapshot is no newer than this node's log: fetch from `from`'s log instead.
  bool on_reply(base::NodeId from, SnapshotReply message, base::Slot chosen_upto, base::Instant now,
                Effects& fx);
  void on_stored(base::SnapshotId id, uint64_t upto, base::Instant now, Effects& fx);
  // The downloaded snapshot failed the driver's check.
  void on_refused(base::SnapshotId id, const std::string& why, base::Instant now, Effects& fx);
  // The snapshot passed the driver's check. Returns true if it is still needed, so install it.
  bool on_checked(base::SnapshotId id, base::Slot applied);
  void on_installing(base::WriteId write) { download_.install_write = write; }
  void on_installed(Effects& fx);

  // A large message from `peer` is still arriving, so its download doesn't time out before `until`.
  void on_slow_link(base::NodeId peer, base::Instant until);
  void on_peer_restarted(base::NodeId peer, base::Instant now);
  void on_tick(const Membership& members, base::Instant now, Effects& fx);
  void finish_turn(const Membership& members, base::Slot chosen_upto, base::Instant now,
                   Effects& fx);
  base::Instant next_tick() const;

  bool is_under_way() const { return static_cast<bool>(download_.source); }
  base::NodeId source() const { return download_.source; }
  base::Slot slot() const { return download_.slot; }              // 0 before the first part
  uint64_t total_bytes() const { return download_.total_bytes; }  // 0 before the first part
  uint64_t stored_bytes() const { return download_.stored; }
  base::WriteId install_write() const { return download_.install_write; }  // 0: not yet
  base::Slot installed() const { return installed_; }  // the slot last installed by this process
  void check_invariants() const;

 private:
  struct Download {
    base::NodeId source;      // 0: there is no download
    base::SnapshotId id = 0;  // 0: the source hasn't replied yet
    base::Slot slot;
    uint64_t total_bytes = 0;
    uint64_t stored = 0, received = 0, asked = 0;  // bytes; stored <= received
    AwaitedReply part;
    base::Instant give_up_at = base::kNever;
    bool is_complete = false;  // all bytes are stored, and the driver was asked to check them
    base::WriteId install_write;
  };

  bool is_downloading() const { return is_under_way() && !download_.is_complete; }
  const Peer& choose_source(const Peer& wanted, const Membership& members);
  void start_over(base::Instant now);
  void await_part(base::Instant now);
  void note_progress(base::Instant now);
  std::string describe() const;

  base::Duration heartbeat_, election_;
  size_t part_bytes_;
  Download download_;
  base::Slot installed_;
  base::NodeId bad_source_;  // the node whose snapshot failed the check; 0 once another is asked
  size_t next_other_ = 0;    // the index of the next peer to try instead of bad_source_
  uint32_t refusals_ = 0;    // failed checks since the last installation
  base::Instant paused_until_;
};

}  // namespace holdfast::paxos
