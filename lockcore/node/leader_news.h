// Hashes a node's view of the leader into one number, so that a client can wait for it to change
// (Cell.status in rpc/holdfast.capnp). It is only a hint: a collision merely delays a response.
#pragma once

#include <cstdint>

#include "lockcore/node/node.h"

namespace holdfast::node {

constexpr uint64_t kNoLeaderNews = 1;

inline uint64_t leader_news(const Node& node) {
  const paxos::Replica& replica = node.replica();
  const bool is_known = replica.role() == paxos::Role::kLeader ? node.active() : !!replica.leader();
  if (!is_known) return kNoLeaderNews;
  uint64_t news = 0;
  for (const uint64_t part : {replica.config().cell.value, replica.config().version.value,
                              replica.ballot().round, replica.leader().value}) {
    news = (news + part) * 0x9E3779B97F4A7C15ULL;
  }
  return news | uint64_t{1} << 63;
}

// Whether to wake a client that last saw the value `seen`. Losing the leader doesn't wake it,
// because without a leader the client could only start another wait.
constexpr bool is_news(uint64_t news, uint64_t seen) {
  return news != seen && news != kNoLeaderNews;
}

}  // namespace holdfast::node
