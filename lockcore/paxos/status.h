// The plain data types in which a Replica reports its state.
#pragma once

#include <cstdint>
#include <vector>

#include "lockcore/base/ids.h"

namespace holdfast::paxos {

// consensus/roles.h describes the transitions between roles.
enum class Role : uint8_t {
  kFounding,  // the cell isn't bootstrapped yet: the node promises and accepts nothing
  kFollower,
  kProbing,    // asks whether a quorum would promise (P7)
  kCandidate,  // runs phase 1
  kLeader,     // has won phase 1; Node calls it active once its NewLeader is applied
};

// Whether the leader can count on a node's vote.
enum class Presence : uint8_t {
  kSilent,  // the node is disconnected, or hasn't responded for an election timeout
  kMends,   // it responds, but doesn't vote because it is repairing corrupt data (P11)
  kVotes,   // it votes, or it is a learner that could
};

// How this node's clock runs, compared with the other voters' clocks (watch/clock_watch.h).
enum class ClockVerdict : uint8_t {
  kUnknown,   // there are too few readings
  kFine,      // a majority of the clocks agree, and this one is among them
  kDisputed,  // some clock differs, and no majority shows which one is wrong
  kOdd,       // this clock differs from a majority that agrees, so the node avoids leading
};

// What one node has last reported about its disk (watch/space_watch.h).
enum class DiskSpace : uint8_t { kUnknown, kEnough, kShort };

// The leader's decision on whether the disks have space for more data (watch/space_watch.h).
struct DiskRoom {
  // The nodes whose nearly full disks prevent adding data. Empty: data may be added.
  std::vector<base::NodeId> without;
  // The leader's own disk is nearly full, but it may soon transfer leadership to a node with free
  // space. Clients then get a retryable error.
  bool is_undecided = false;
};

}  // namespace holdfast::paxos
