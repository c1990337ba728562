// What a node knows about itself and its peers at one moment, as plain data. findings.h judges it.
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
  base::Duration probing_for;    // of a test write that is under way; only an idle node makes one
  std::string probe_error;       // why the last test write failed
  std::string damage;            // what the last check found
  bool state_is_damaged = false;
  uint64_t damaged = 0;  // rows and databases, since the process started
};
// A cell that needed the vote of such a disk would take many seconds for a lock.
constexpr auto kTooSlowWrite = base::Duration::from_ms(1'000);

struct LinkFacts {
  base::Member member;
  paxos::Replica::PeerView view;
  base::Duration silent_for = {};
  std::string why_away = {};  // empty: there is a connection, though it may be silent
  std::string moved_to = {};  // where it answers, if the cell knows it at another address
  // On the leader: the age of the oldest chosen slot that the member has not applied, or not
  // stored.
  base::Duration behind_for = {};
  base::Duration unstored_for = {};
  size_t outages = 0;  // of the link with one process, each within kOutageWindow of the last
  base::Duration up_for = {};  // since the last of them
};
constexpr auto kOutageWindow = base::Duration::from_ms(60'000);

// Of the last minutes (kStartWindow), this process included.
struct StartFacts {
  size_t starts = 0;
  size_t crashes = 0;  // ends without a clean stop, since the last clean one
};
constexpr auto kStartWindow = base::Duration::from_ms(600'000);

struct Facts {
  base::NodeId self;
  std::string address;  // that it advertises
  base::Config config;
  base::FeatureLevel level;  // of this build
  base::Duration election;
  int64_t wall_ms = 0;

  bool is_founded = false;
  std::string waiting_for;
  // It was started with --join, and has not yet applied the log up to its own addition. Until then
  // it doesn't know whether the cell has access rules.
  bool is_joining = false;
  bool is_id_in_use = false;  // while it joins: the cell already has a member with its ID
  bool has_leader = false;    // it follows one, or is the active leader
  base::Ballot leads_in;      // none: it isn't the active leader
  base::NodeId awaited_dialler;
  base::Duration uncommitted_for;  // on the leader: since it has proposals and none is chosen
  base::Slot applied;
  base::Slot chosen;          // as far as any node has said; at least `applied`
  base::Duration behind_for;  // since this node knows of a chosen slot that it hasn't applied
  std::optional<paxos::Replica::SnapshotProgress> snapshot;
  std::optional<base::Slot> mends_through;
  std::vector<LinkFacts> links;  // with each other member
  base::CellId other_cell;       // of a node that was met a moment ago; 0: none

  locks::LockTable::Counts counts;
  size_t full_at = 0;  // the limit of connections, if it is reached or was a moment ago; else 0
  DiskFacts disk;
  paxos::Replica::ClockView clock;
  std::string timer_trouble;
  TlsFacts tls;
  StartFacts starts;
};

// The durations come from comparing with earlier calls. The daemon makes one at least each second.
Facts gather_facts(NodeAccess& access);
// Without what only an administrator may see.
Facts public_facts(Facts facts);

}  // namespace holdfast::daemon
