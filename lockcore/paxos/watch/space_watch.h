// SpaceWatch: knows which disks are nearly full. All nodes store the same data, so equal disks fill
// up together, and a failed write ends a node (P11).
//
// Each node reports its disk in its ClockReply. The leader admits lasting data only while a quorum
// has room for it. If its own disk is short, it asks the others at once. If a majority has room
// without it, it hands over: then only one node is in danger, and the cell can lose that one.
// Otherwise the disks are alike, and nothing may be added.
#pragma once

#include <cstddef>
#include <map>
#include <vector>

#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"
#include "lockcore/paxos/status.h"

namespace holdfast::paxos {

class SpaceWatch {
 public:
  explicit SpaceWatch(const Options& options) : election_(options.election) {}

  // True: this node's disk has just become short, so ask the peers about theirs now.
  bool set_short(bool is_short, base::Instant now);
  bool is_short() const { return is_short_; }
  DiskSpace reported_by(base::NodeId peer) const;
  void on_reply(base::NodeId from, bool is_short, base::Instant asked_at);
  void forget(base::NodeId peer) { peers_.erase(peer); }

  // These three are asked on the leader.
  DiskRoom room(const Membership& members, base::Instant now) const;
  // True: hand over now. If that fails, it says so again after a while.
  bool asks_to_hand_over(const Membership& members, base::Instant now);
  // Both disks are short, so it wouldn't help if this peer took over.
  bool is_unfit(base::NodeId peer) const;

 private:
  struct Report {
    bool is_short = false;
    base::Instant at;
  };
  // The other voters, as far as the leader can count on them.
  struct Census {
    size_t with_room = 0;
    std::vector<base::NodeId> without;
    bool is_fresh = true;  // all have reported since this node's disk became short
  };
  Census count_voters(const Membership& members, base::Instant now) const;

  base::Duration election_;
  bool is_short_ = false;
  base::Instant short_since_;
  base::Instant hand_over_at_;
  std::map<base::NodeId, Report> peers_;
};

}  // namespace holdfast::paxos
