// The values in which a Replica reports its state. Plain data.
#pragma once

#include <cstdint>
#include <vector>

#include "lockcore/base/ids.h"

namespace holdfast::paxos {

// consensus/roles.h shows how a node gets from one role to another.
enum class Role : uint8_t {
  kFounding,  // the cell isn't founded yet: the node promises and accepts nothing
  kFollower,
  kProbing,    // asks whether a quorum would promise (P7)
  kCandidate,  // runs phase 1
  kLeader,     // has won phase 1; Node calls it active once its NewLeader is applied
};

// Whether the leader can count on a node's vote.
enum class Presence : uint8_t {
  kSilent,  // the node has no link, or hasn't answered for an election timeout
  kMends,   // it answers, but neither promises nor accepts (P11)
  kVotes,   // it votes, or it is a learner that could
};

// How this node's clock runs, compared with the other voters' clocks (watch/clock_watch.h).
enum class ClockVerdict : uint8_t {
  kUnknown,   // there are too few readings
  kFine,      // a majority of the clocks agree, and this one is among them
  kDisputed,  // some clock differs, and no majority says which one is wrong
  kOdd,       // a majority agree, and this clock differs from them: the node doesn't lead
};

// What one node has last reported about its disk (watch/space_watch.h).
enum class DiskSpace : uint8_t { kUnknown, kEnough, kShort };

// Whether the disks of a quorum have room for more data (watch/space_watch.h).
struct DiskRoom {
  std::vector<base::NodeId> without;  // the nodes whose disks are nearly full; empty: there is room
  bool is_undecided = false;          // a node with room may take over in a moment
};

}  // namespace holdfast::paxos
