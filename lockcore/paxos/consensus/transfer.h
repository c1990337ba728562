// Leadership transfer (P7): the leader hands over to another voter.
//
// The leader stops proposing, and waits until all its proposals are chosen. Then it sends TakeOver,
// which lets the successor start phase 1 without a probe. The old leader keeps confirming rounds
// until it promises the new ballot. If that doesn't happen in time, it resumes proposing.
#pragma once

#include <cstdint>
#include <optional>

#include "lockcore/base/error.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"
#include "lockcore/paxos/watch/clock_watch.h"
#include "lockcore/paxos/watch/space_watch.h"

namespace holdfast::paxos {

// The timing of one transfer.
class Transfer {
 public:
  Transfer(const Options& options, base::NodeId to, base::Instant now)
      : heartbeat_(options.heartbeat), to_(to), send_at_(now), until_(now + options.election) {}

  base::NodeId to() const { return to_; }
  bool has_failed(base::Instant now) const { return now >= until_; }
  // Returns true if TakeOver should be sent now. It is resent once per heartbeat interval.
  bool is_time_to_send(base::Instant now);
  base::Instant next_tick(base::Instant now) const;

 private:
  base::Duration heartbeat_;
  base::NodeId to_;
  base::Instant send_at_, until_;
};

// Determines which peers could take over from this leader now.
struct Successors {
  const Membership& members;
  const ClockWatch& clocks;
  const SpaceWatch& space;
  base::Slot chosen_upto;
  base::Instant now;

  // The suitable voter that lags least. nullptr: there is none.
  const Peer* best() const;
  // Returns why `to` can't take over, or nullopt if it can. Pass 0 if best() found no voter.
  std::optional<base::Error> check(base::NodeId to) const;
  // The number of chosen slots above the last one that the peer has accepted or knows to be chosen.
  uint64_t lag_of(const Peer& peer) const;
};

}  // namespace holdfast::paxos
