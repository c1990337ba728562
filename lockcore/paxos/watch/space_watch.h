// SpaceWatch: tracks which nodes' disks are *short*, meaning nearly full. All nodes store the same
// data, so equal disks fill up together, and a failed write terminates a node (P11).
//
// Each node reports its disk's state in its ClockReply. The leader admits commands that add data
// only while a quorum that includes itself has space. If its own disk becomes short, it queries the
// others immediately. If they form a majority with space, it hands over leadership, because the
// cell can tolerate losing one node. Otherwise no data may be added.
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

  // Returns true if this node's disk has just become short, so the peers should be queried now.
  bool set_short(bool is_short, base::Instant now);
  bool is_short() const { return is_short_; }
  DiskSpace reported_by(base::NodeId peer) const;
  void on_reply(base::NodeId from, bool is_short, base::Instant asked_at);
  void forget(base::NodeId peer) { peers_.erase(peer); }

  // Call room(), asks_to_hand_over() and is_unfit() only on the leader.
  DiskRoom room(const Membership& members, base::Instant now) const;
  // Returns true if this leader should hand over now, and again periodically if that fails.
  bool asks_to_hand_over(const Membership& members, base::Instant now);
  // Whether both this node's disk and the peer's are short, so that a handover wouldn't help.
  bool is_unfit(base::NodeId peer) const;

 private:
  struct Report {
    bool is_short = false;
    base::Instant at;
  };
  // The disk states of the other voters whose votes the leader can count on.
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
