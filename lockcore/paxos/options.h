// The settings of a Replica. They don't change while the process runs.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "lockcore/base/config.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/time.h"

namespace holdfast::paxos {

// Options::youth of a node with TLS: the time that thousands of clients need to reconnect.
constexpr auto kYouthWithTls = base::Duration::from_ms(30'000);

struct Options {
  base::NodeId self;
  // The feature level of this build. Tests set a lower one to play an older build.
  base::FeatureLevel level = base::kFeatureLevel;
  std::string address;                // where peers reach this node
  std::vector<base::Member> cluster;  // --cluster: ids and addresses, for founding only
  base::Duration heartbeat = base::Duration::from_ms(50);
  base::Duration election = base::Duration::from_ms(500);
  // For this long after its start, the node lets older voters run first (consensus/youth.h).
  base::Duration youth;
  // How long the leader defers messages to voters that a commit doesn't need (consensus/fan_out.h).
  // Zero: every message goes to all voters at once.
  base::Duration defer_delay = base::Duration::from_ms(5);
  // How much of the log stays after state.db holds its effect (log/trim.h).
  uint64_t log_slots = base::kDefaultLogSlots;
  uint64_t log_bytes = base::kDefaultLogBytes;
  size_t snapshot_part_bytes = base::kSnapshotPartBytes;
  size_t message_bytes = base::kMaxFetchBytes;    // of the entries in one Promise or FetchReply
  size_t log_cache_bytes = base::kLogCacheBytes;  // of the applied entries that stay in memory
  uint64_t random_seed = 0;
  uint64_t process_nonce = 0;  // random per process start
  base::CellId new_cell;       // random: the cell's id, if this node proposes to found one
  bool join = false;  // --join: with an empty disk, wait until a running cell adds this node
  // The last revision of the earlier cells that this one replaces. The new cell starts above it.
  base::Revision given_out;
};

}  // namespace holdfast::paxos
