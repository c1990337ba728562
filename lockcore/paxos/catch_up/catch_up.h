// CatchUp: fetches the entries that another node knows to be chosen. FetchServer is the other side.
//
// At most one Fetch is outstanding. While a snapshot downloads, CatchUp buffers the entries above
// it in memory. If it fetched them afterwards, a busy cell could have trimmed them by then, so the
// node would need another snapshot, and might never catch up.
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/members/slow_link.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class CatchUp {
 public:
  // This node's progress in the log, and its capacity for more entries.
  struct Position {
    base::Slot chosen_upto;
    base::Slot durable_upto;
    base::Slot window_end;
    bool is_blocked = false;   // the log writer is full, or a snapshot was requested
    base::Slot snapshot_slot;  // of the snapshot being downloaded; 0: none, or not known yet
    uint64_t snapshot_bytes = 0;
  };

  explicit CatchUp(const Options& options)
      : heartbeat_(options.heartbeat), election_(options.election) {}

  // Fetches the slots through `upto` from `source`, beginning at the end of the turn.
  void fetch_from(base::NodeId source, base::Slot upto);
  // `source` reports that the log is chosen through `upto`. If this node is behind, it fetches from
  // `source`, unless a Fetch to another node is outstanding and not yet overdue.
  void on_chosen_elsewhere(base::NodeId source, base::Slot upto, base::Slot chosen_upto,
                           base::Instant now);
  base::Slot target() const { return target_; }
  // Whether the source has slots that this node lacks, and its reply is not overdue.
  bool is_fetching(base::Slot chosen_upto, base::Instant now) const;

  // To handle a FetchReply, validate it, call take_entries(), learn those, and call finish_reply().
  static bool is_plausible(const FetchReply& message);
  struct Delivery {
    std::vector<base::Entry> entries;  // to learn now; empty if buffered above a snapshot
    base::Slot had_upto;               // the last slot that this node had before the reply
  };
  Delivery take_entries(FetchReply& message, const Position& at);
  // Returns true if the source has trimmed the next slot, so that this node needs a snapshot.
  bool finish_reply(base::NodeId from, const FetchReply& message, base::Slot had_upto,
                    const Position& at);

  // Whether entries that were buffered above a snapshot can be learned now.
  bool has_buffered(const Position& at) const;
  std::vector<base::Entry> take_buffered(const Position& at);

  // A large message from `peer` is still arriving, so its reply is not overdue before `until`.
  void on_slow_link(base::NodeId peer, base::Instant until);
  void on_peer_lost(base::NodeId peer);
  void on_tick(const Membership& members, base::Instant now, Effects& fx);
  void finish_turn(const Position& at, base::Instant now, Effects& fx);
  base::Instant next_tick() const { return is_under_way_ ? reply_.next_tick() : base::kNever; }

 private:
  base::Slot fetched_upto(const Position& at) const;
  base::Slot room_upto(const Position& at) const;
  base::Entry pop_buffered();
  void prune_buffer(const Position& at);
  void end_fetch();
  void forget_source();

  base::Duration heartbeat_, election_;
  base::NodeId source_;  // 0: none
  base::Slot target_;
  bool is_under_way_ = false;
  base::Slot asked_from_;  // the first slot of the last Fetch
  AwaitedReply reply_;
  base::Instant late_at_ = base::kNever;  // when another node may replace the source
  std::deque<base::Entry> buffer_;        // chosen entries above a snapshot, without a gap
  uint64_t buffer_bytes_ = 0;
};

}  // namespace holdfast::paxos
