// What a node knows about itself at one moment, as plain data. findings.h judges it.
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
  bool is_stalled = false;       // a write to log.db has outlasted the replica's patience
  base::Duration writing_for;    // of the oldest write to log.db that is under way
  base::Duration recording_for;  // the same for state.db
  base::Duration usual_write;    // of the last writes to log.db
  std::string damage;            // what the last check found
  bool state_is_damaged = false;
};

struct LinkFacts {
  base::Member member;
  paxos::Replica::PeerView view;
  base::Duration silent_for;
  std::string why_away;  // empty: there is a connection, though it may be silent
};

// Of the last minutes (kStartWindow), this process included.
struct StartFacts {
  size_t starts = 0;
  size_t crashes = 0;  // ends without a clean stop, since the last clean one
};
constexpr auto kStartWindow = base::Duration::from_ms(600'000);

struct Facts {
  base::NodeId self;
  base::Config config;
  base::FeatureLevel level;  // of this build
  base::Duration election;
  int64_t wall_ms = 0;

  bool is_founded = false;
  std::string waiting_for;
  bool has_leader = false;  // it follows one, or is the active leader
  base::NodeId awaited_dialler;
  base::Duration uncommitted_for;  // on the leader: since it has proposals and none is chosen
  uint64_t slots_behind = 0;       // chosen somewhere, and not applied here
  std::optional<paxos::Replica::SnapshotProgress> snapshot;
  std::optional<base::Slot> mends_through;
  std::vector<LinkFacts> links;  // with each other member
  base::CellId other_cell;       // of a node that was met a moment ago; 0: none

  locks::LockTable::Counts counts;
  DiskFacts disk;
  paxos::Replica::ClockView clock;
  std::string timer_trouble;
  TlsFacts tls;
  StartFacts starts;
};

Facts gather_facts(const NodeAccess& access);
// Without what only an administrator may see.
Facts public_facts(Facts facts);

}  // namespace holdfast::daemon
