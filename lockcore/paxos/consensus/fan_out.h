// FanOut: decides which voters get the leader's messages at once, and which get them in bulk a
// moment later. One object serves one ballot.
//
// A slot needs the votes of a quorum, not of all voters. So proposals and confirm rounds go at once
// only to a *preferred* quorum ("thrifty" in EPaxos, SOSP'13). The other voters are *deferred*.
// They get what they lack after `defer_delay` without a proposal, or at the next heartbeat, in one
// message and thus one transaction. A cell of three then does two thirds of the work for a commit.
//
// Now and then the proposals go to all voters, and the fastest become the preferred quorum. The
// same happens when that quorum doesn't answer within `defer_delay`, or loses a link.
//
// This is only about speed. P4 and P8 count the answers, whichever voters were asked.
#pragma once

#include <cstddef>
#include <optional>

#include "lockcore/base/time.h"
#include "lockcore/paxos/options.h"
#include "lockcore/paxos/quorum.h"

namespace holdfast::paxos {

class FanOut {
 public:
  // The last slot and the last confirm counter that were sent, or that a quorum has answered.
  struct Progress {
    base::Slot slot;
    base::Confirm confirm;
  };

  // `self` is the leader's index in the electorate.
  FanOut(const Options& options, size_t self) : delay_(options.defer_delay), self_(self) {}

  void on_proposed(size_t bytes) { deferred_bytes_ += bytes; }
  // These two return the voters to send to now. `linked` are the followers that have a link.
  VoterSet for_proposals(VoterSet linked, Progress sent, base::Instant now);
  VoterSet for_round(VoterSet linked, Progress sent, base::Instant now);
  // All followers got a heartbeat, and the entries that they lacked.
  void on_heartbeat(base::Slot proposed_upto);

  // `last_voter` completed `votes`, which chose the slot. The leader's oldest write has been under
  // way for `disk_wait`.
  void on_chosen(base::Slot slot, VoterSet votes, size_t last_voter, base::Duration disk_wait);
  void on_link_lost(size_t voter, base::Slot chosen_upto, base::Slot proposed_upto,
                    base::Instant now);

  // Send all followers the entries that they lack.
  struct Flush {
    VoterSet heartbeat_to;  // if one of these lacks none, send it a heartbeat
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
  base::Slot race_from_;               // the votes for a slot from here on name the next one
  int heartbeats_ = 0;                 // since it was named
  base::Instant flush_at_ = base::kNever;
  Progress expected_;          // the preferred quorum is late if it hasn't answered this by then
  size_t deferred_bytes_ = 0;  // proposed since the deferred voters were last served
};

}  // namespace holdfast::paxos
