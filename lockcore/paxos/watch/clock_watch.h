// ClockWatch: finds clocks that run too fast or too slow. Leases are safe only while all clock
// rates are within 1±ε (L2, L6).
//
// Once per election timeout, each node asks the others for their clocks' values. It notes when it
// sent the query and when it received the reply. Two such readings bound the other clock's rate,
// however the network delayed the messages:
//
//    theirs2 - theirs1                theirs2 - theirs1
//   ------------------  <=  rate  <=  ------------------
//    received2 - sent1                sent2 - received1
//
// Two good clocks' rates differ by a factor of at most (1+ε)/(1-ε). A node is *odd* if the bounds
// prove that its clock differs by more than that from a majority of the voters, which agree with
// each other. As long as some majority has good clocks, no good clock is judged odd: that majority
// overlaps the accusing one, and the bounds never prove that two good clocks differ. Nor can all
// nodes be odd at once, because the agreeing majority isn't.
//
// An odd leader hands over to a node of that majority, and an odd follower neither starts an
// election nor accepts a handover. But an odd node does lead if no other node takes over, or if the
// cell has had no leader for a long time: an unavailable cell is worse than leases that expire
// early, which tokens guard against. The verdict affects nothing else.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"
#include "lockcore/paxos/status.h"

namespace holdfast::paxos {

// The peer's clock showed `theirs` at some moment between `sent` and `received` on the local clock.
struct ClockReading {
  base::Instant sent, received;
  base::Instant theirs;
};
// Bounds on the rate of another clock, as a multiple of ours. low > 0.
struct ClockRate {
  double low = 1, high = 1;
  double middle() const { return (low + high) / 2; }
};

class ClockWatch {
 public:
  explicit ClockWatch(const Options& options) : election_(options.election) {}

  void start(base::Instant now) { round_at_ = now + election_; }
  void hurry(base::Instant now);  // makes the next round due at once
  base::Instant next_round() const { return round_at_; }
  // Evaluates the readings so far, and sends a new ClockQuery to every connected peer.
  void run_round(const Membership& members, base::Instant now, Effects& fx);
  // Returns false, and ignores the reply, if it doesn't match the newest query to this peer.
  bool on_reply(base::NodeId from, const ClockReply& message, base::Instant now);
  // Discards the peer's readings, because a reboot may have reset its clock.
  void on_peer_restarted(base::NodeId peer);
  void forget(base::NodeId peer) { peers_.erase(peer); }
  // Call this at every tick while the cell has a leader.
  void on_leader_known(base::Instant now);

  // Whether this node must not run for leader now, because its clock is odd.
  bool stands_back(base::Instant now) const;
  // Returns true if this leader should hand over now, and again periodically while it stays odd.
  bool asks_to_hand_over(base::Instant now);
  // Whether the peer's clock disqualifies it from taking over.
  bool is_unfit(base::NodeId peer) const;

  ClockVerdict verdict() const { return verdict_; }
  const std::string& trouble() const { return trouble_; }  // describes the clocks that differ
  std::optional<ClockRate> rate_of(base::NodeId peer) const;
  std::optional<base::Duration> round_trip(base::NodeId peer) const;  // of its last reply

 private:
  struct PeerClock {
    std::deque<ClockReading> readings;      // oldest first
    base::Instant asked_at = base::kNever;  // kNever: the newest query is answered
    std::optional<ClockRate> rate;          // nullopt: too few readings
    bool differs() const;                   // from ours, by more than two good clocks can
  };

  void judge(const Membership& members, base::Instant now, Effects& fx);
  ClockVerdict compare(const Membership& members, std::vector<base::NodeId>& accusers) const;
  std::string describe_trouble(const Membership& members) const;
  void report(ClockVerdict before, bool any_differed, Effects& fx) const;

  base::Duration election_;
  std::map<base::NodeId, PeerClock> peers_;
  base::Instant round_at_;
  ClockVerdict verdict_ = ClockVerdict::kUnknown;
  base::Instant judged_at_;
  std::string trouble_;
  // These fields are used only while the verdict is kOdd.
  std::vector<base::NodeId> accusers_;  // a majority whose clocks agree
  base::Instant stands_back_until_;
  base::Instant hand_over_at_;
};

}  // namespace holdfast::paxos
