// FanOut: decides which voters get the leader's messages immediately, and which get them batched a
// moment later. One object serves one ballot.
//
// A slot needs the votes of only a quorum. So proposals and confirm rounds go immediately only to a
// *preferred* quorum ("thrifty" in EPaxos, SOSP'13). The other voters are *deferred*: they get the
// missing entries after `defer_delay` without a proposal, or at the next heartbeat, in one message
// and thus one transaction. A commit in a cell of three then costs two thirds of the work.
//
// Periodically the proposals go to all voters, and the fastest become the preferred quorum. This
// also happens when that quorum doesn't reply within `defer_delay`, or one of its links closes.
//
// FanOut affects only performance. P4 and P8 count the replies, whichever voters were asked.
#pragma once

#include <cstddef>
#include <optional>

#include "lockcore/base/time.h"
#include "lockcore/paxos/options.h"
#include "lockcore/paxos/quorum.h"

namespace holdfast::paxos {

class FanOut {
 public:
  // The last slot and confirm counter that were sent, or that a quorum has acknowledged.
  struct Progress {
    base::Slot slot;
    base::Confirm confirm;
  };

  // `self` is the leader's index in the electorate.
  FanOut(const Options& options, size_t self) : delay_(options.defer_delay), self_(self) {}

  void on_proposed(size_t bytes) { deferred_bytes_ += bytes; }
  // Both functions return the voters to send to now. `linked` is the set of connected followers.
  VoterSet for_proposals(VoterSet linked, Progress sent, base::Instant now);
  VoterSet for_round(VoterSet linked, Progress sent, base::Instant now);
  // All followers got a heartbeat, and the entries that they lacked.
  void on_heartbeat(base::Slot proposed_upto);

  // The slot was chosen by `votes`, of which `last_voter`'s came last. The leader's oldest pending
  // write has been in progress for `disk_wait`.
  void on_chosen(base::Slot slot, VoterSet votes, size_t last_voter, base::Duration disk_wait);
  void on_link_lost(size_t voter, base::Slot chosen_upto, base::Slot proposed_upto,
                    base::Instant now);

  // Tells the leader to send all followers the entries that they lack.
  struct Flush {
    VoterSet heartbeat_to;  // these voters get a heartbeat if they lack no entry
  };
  std::optional<Flush> on_tick(VoterSet linked, Progress sent, Progress answered,
                               base::Instant now);
  base::Instant next_tick() const { return flush_at_; }

 private:
  void start_timer(Progress sent, base::Instant now);
  void ask_all(base::Slot from);

  base::Duration delay_;
  size_t self_;
  std::optional<VoterSet> preferred_;  // a quorum; nullopt: all voters are asked
  base::Slot race_from_;  // the next slot chosen at or above this one selects preferred_
  int heartbeats_ = 0;    // since preferred_ was selected
  base::Instant flush_at_ = base::kNever;
  Progress expected_;          // what the preferred quorum must have acknowledged by flush_at_
  size_t deferred_bytes_ = 0;  // proposed since the last flush to the deferred voters
};

}  // namespace holdfast::paxos
