#include "lockcore/paxos/watch/timer_watch.h"

#include <fmt/format.h>

#include <algorithm>

namespace holdfast::paxos {

namespace {

// A node's own election timeout is at least this many of its heartbeats.
constexpr int64_t kSilentHeartbeats = 4;
// The largest ratio between two nodes' election timeouts that causes no warning. A follower waits
// one to two timeouts, so with a larger ratio the same node would always start the election.
constexpr int64_t kElectionSpread = 2;

std::string timers_text(base::NodeId node, base::Duration heartbeat, base::Duration election) {
  return fmt::format("node {} has --heartbeat {}ms --election {}ms", node.value,
                     heartbeat.ms_ceil(), election.ms_ceil());
}

}  // namespace

base::Duration longest_silence_of(const Peer& peer) {
  if (!peer.hello) return {};
  return std::min(peer.hello->heartbeat * kSilentHeartbeats, peer.hello->election);
}

std::string timer_trouble_with(const Options& own, const Hello& peer) {
  if (peer.election == base::Duration{}) return {};
  const auto [shorter, longer] = std::minmax(own.election, peer.election);
  const base::Duration slower_beat = std::max(own.heartbeat, peer.heartbeat);
  const bool hears_beats = shorter >= std::min(slower_beat * kSilentHeartbeats, longer);
  if (hears_beats && longer <= shorter * kElectionSpread) return {};
  return timers_text(own.self, own.heartbeat, own.election) + ", and " +
         timers_text(peer.node, peer.heartbeat, peer.election);
}

std::string timer_trouble(const Options& own, const Membership& members) {
  for (const Peer& peer : members.peers()) {
    if (!peer.connected) continue;
    std::string trouble = timer_trouble_with(own, *peer.hello);
    if (!trouble.empty()) return trouble;
  }
  return {};
}

}  // namespace holdfast::paxos
