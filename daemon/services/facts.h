// What a node knows about itself and its peers at one moment, as plain data for findings.h.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "daemon/gate/tls_facts.h"
#include "lockcore/base/config.h"
#include "lockcore/locks/lock_table.h"
#include "lockcore/paxos/replica.h"
#include "lockcore/store/space_reserve.h"

namespace holdfast::daemon {

class NodeAccess;

struct DiskFacts {
  store::SpaceReserve::Space space;
  bool is_stalled = false;       // a write to log.db has exceeded the stall timeout
  base::Duration writing_for;    // age of the oldest pending write to log.db
  base::Duration recording_for;  // age of the oldest pending write to state.db
  base::Duration usual_write;    // median duration of the last writes to log.db
  base::Duration probing_for;    // age of the pending test write, which only an idle node makes
  std::string probe_error;       // why the last test write failed
  std::string damage;            // corruption found by the last integrity check
  bool state_is_damaged = false;
  uint64_t damaged = 0;  // corrupt rows and databases found since the process started
};
// If a cell needed the vote of a disk this slow, granting a lock would take many seconds.
constexpr auto kTooSlowWrite = base::Duration::from_ms(1'000);

// A node refuses peers that run an earlier release.
constexpr const char* kOldestPeerRelease = "0.9.0";

struct LinkFacts {
  base::Member member;
  paxos::Replica::PeerView view;
  base::Duration silent_for = {};
  std::string why_away = {};  // why there is no link; empty: there is one, maybe unresponsive
  std::string moved_to = {};  // the member's actual address, if not the configured one
  std::string refused_version = {};  // the member's version, if it precedes kOldestPeerRelease
  // Set only on the leader: the age of the oldest chosen slot that the member has not applied.
  base::Duration behind_for = {};
  size_t outages = 0;          // link failures since the peer started, at most kOutageWindow apart
  base::Duration up_for = {};  // since the last outage
};
constexpr auto kOutageWindow = base::Duration::from_ms(60'000);

// The daemon's starts within the last kStartWindow, including that of this process.
struct StartFacts {
  size_t starts = 0;
  size_t crashes = 0;  // unclean exits since the last clean shutdown
};
constexpr auto kStartWindow = base::Duration::from_ms(600'000);

struct Facts {
  base::NodeId self;
  std::string address;  // the advertised address
  base::Config config;
  base::FeatureLevel level;  // of this build
  base::Duration election;
  int64_t wall_ms = 0;

  bool is_founded = false;
  std::string waiting_for;
  // The node was started with --join, and has not yet applied the log up to its own addition. Until
  // then it doesn't know whether the cell has access rules.
  bool is_joining = false;
  bool is_id_in_use = false;  // while this node joins: the cell already has a member with its ID
  bool has_leader = false;    // this node follows a leader, or is the active leader
  base::Ballot leads_in;      // unset unless this node is the active leader
  base::NodeId awaited_dialler;
  base::Duration uncommitted_for;  // on the leader: how long its proposals have made no progress
  base::Slot applied;
  base::Slot chosen;          // the highest that any node has reported; at least `applied`
  base::Duration behind_for;  // how long this node has known of an unapplied chosen slot
  std::optional<paxos::Replica::SnapshotProgress> snapshot;
  std::optional<base::Slot> mends_through;
  std::vector<LinkFacts> links;  // one for each other member
  std::optional<uint64_t> restore_wait_left_ms;
  base::CellId other_cell;  // another cell that this node recently had contact with; 0: none

  locks::LockTable::Counts counts;
  size_t full_at = 0;  // the connection limit, if it was reached recently; otherwise 0
  DiskFacts disk;
  paxos::Replica::ClockView clock;
  std::string timer_trouble;
  TlsFacts tls;
  StartFacts starts;
};

// Whether this node has yet to apply the change that makes it a member.
bool is_joining(NodeAccess& access);
// Durations are derived from earlier calls, so the daemon calls this at least once a second.
Facts gather_facts(NodeAccess& access);
// Removes the facts that only an administrator may see.
Facts public_facts(Facts facts);

}  // namespace holdfast::daemon
