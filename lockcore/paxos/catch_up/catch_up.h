// CatchUp: fetches the entries that another node knows to be chosen. FetchServer is the other side.
//
// One Fetch is under way at a time, to one source. While a snapshot arrives, CatchUp fetches the
// log above it into memory. Counter-example to fetching it afterwards: a busy cell has trimmed it
// by then, so the node needs the next snapshot, and so on for ever.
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
  // How far this node is, and how much more it can take.
  struct Position {
    base::Slot chosen_upto;
    base::Slot durable_upto;
    base::Slot window_end;
    bool is_blocked = false;   // the writer is full, or a snapshot was asked for
    base::Slot snapshot_slot;  // of the snapshot that is arriving; 0: none is
    uint64_t snapshot_bytes = 0;
  };

  explicit CatchUp(const Options& options)
      : heartbeat_(options.heartbeat), election_(options.election) {}

  // Fetches the slots through `upto` from `source`, beginning at the end of the turn.
  void fetch_from(base::NodeId source, base::Slot upto);
  // `source` says that it knows `upto` to be chosen. Fetches from it if this node knows less,
  // unless another node is answering.
  void on_chosen_elsewhere(base::NodeId source, base::Slot upto, base::Slot chosen_upto,
                           base::Instant now);
  base::Slot target() const { return target_; }
  // A source has more, and isn't late with its answer.
  bool is_fetching(base::Slot chosen_upto, base::Instant now) const;

  // A FetchReply takes two steps, and the caller learns the entries between them.
  static bool is_plausible(const FetchReply& message);
  struct Delivery {
    std::vector<base::Entry> entries;  // to be learnt now; empty if they lie above the snapshot
    base::Slot had_upto;               // this node's last slot before the reply
  };
  Delivery take_entries(FetchReply& message, const Position& at);
  // True: the source has trimmed the next slot, so only a snapshot helps.
  bool finish_reply(base::NodeId from, const FetchReply& message, base::Slot had_upto,
                    const Position& at);

  // Entries that were fetched above a snapshot can be learnt now.
  bool has_buffered(const Position& at) const;
  std::vector<base::Entry> take_buffered(const Position& at);

  // A long message from this peer is arriving: wait for it until then.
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
  base::Slot asked_from_;  // by the last Fetch
  AwaitedReply reply_;
  base::Instant late_at_ = base::kNever;  // from then on another source may take its place
  std::deque<base::Entry> buffer_;        // chosen entries above a snapshot, without a gap
  uint64_t buffer_bytes_ = 0;
};

}  // namespace holdfast::paxos
