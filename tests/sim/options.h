// What one seed is about, apart from its faults: how many nodes and clients, what they do, how fast
// everything is (swarm testing).
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "lockcore/base/feature_level.h"
#include "lockcore/base/ids.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/lowered_limits.h"
#include "lockcore/base/random.h"

namespace holdfast::sim {

// The cell is founded, and little goes wrong, for so long: every run grants something.
constexpr int64_t kCalmStartMs = 2'000;

// So long after that, the holders have their locks (holders.h).
constexpr int64_t kHoldersReadyMs = 4'000;

// Administrators change its capacity while it is in use.
constexpr std::string_view kResizedSemaphore = "t/pool";

struct Options {
  uint64_t seed = 1;
  int64_t nodes = 3;
  int64_t spares = 0;  // nodes that may join later, numbered after those that found the cell
  int64_t clients = 6;
  int64_t locks = 3;
  int64_t run_ms = 30'000;    // with faults
  int64_t quiet_ms = 30'000;  // without: everything pending must be answered in it

  // Of the nodes.
  int64_t heartbeat_ms = 50;
  int64_t election_ms = 500;
  int64_t youth_ms = 0;  // paxos::Options::youth
  int64_t rest_delay_ms = 5;
  int64_t level = base::kFeatureLevel.value;  // that their build knows, before it is exchanged
  int64_t newer = 0;  // which founders begin with the newest build: bit 0 is node 1
  int64_t record_ms = 200;
  int64_t barriers = 2;  // of a thousand turns of who leads: what `lockctl check` begins with
  int64_t effects_per_turn = 4'000;
  int64_t timers_first = 0;  // of a thousand standstills: then timers run before sockets are read

  int64_t log_slots = base::kDefaultLogSlots;
  int64_t log_bytes = base::kDefaultLogBytes;
  int64_t snapshot_part_bytes = base::kSnapshotPartBytes;
  int64_t message_bytes = base::kMaxFetchBytes;
  int64_t log_cache_bytes = base::kLogCacheBytes;

  // Limits that no run reaches in their real size.
  int64_t in_flight = base::kMaxSlotsInFlight;
  int64_t unapplied = base::kMaxUnappliedSlots;  // above `in_flight`
  int64_t unrecorded = base::kMaxUnrecordedEvents;
  int64_t bytes_in_flight = base::kMaxBytesInFlight;
  int64_t ends = base::kMaxEndsPerBatch;
  int64_t in_batch = base::kMaxBatchCommands;
  int64_t expirations = base::Limits().expirations_at_once;
  int64_t closed_leases = base::Limits().closed_in_clock;

  // 1: the nodes are on the real store, on the disk of its own tests (real_store.h).
  int64_t store = 0;

  // Of a thousand slots, and turns, after which whole states and all invariants are looked at.
  int64_t look = 10;

  // Network and disk, when nothing is wrong with them.
  int64_t min_delay_us = 50;
  int64_t max_delay_us = 2'000;
  int64_t late_ms = 800;  // a message that is late takes up to this
  int64_t min_fsync_us = 50;
  int64_t max_fsync_us = 1'000;
  int64_t state_times = 1;  // as long, what is written to the state: it is more, and not hurried

  // Clients. Shares are of a thousand.
  int64_t ttl_ms = 2'000;
  int64_t think_ms = 20;
  int64_t shared = 300;
  int64_t try_only = 200;
  int64_t vanish = 20;          // after a grant: stops for good, comes back as somebody else
  int64_t cancel = 100;         // gives up a wait
  int64_t close = 50;           // after a release: closes its lease and opens another
  int64_t read = 200;           // between two locks: a linearizable read
  int64_t read_anywhere = 500;  // of the reads: on whichever node
  int64_t tell = 500;           // of the commands say at once which answers came
  int64_t stubborn = 300;       // of the clients: go on renewing past their own deadline
  int64_t astray = 0;           // of operations: asked of any node first, be it the leader or not
  int64_t claims = 0;           // of what they do: modes, semaphores, conversions, keys, ...
  int64_t odd = 0;          // of those: another capacity than others name, keys like a sequence's
  int64_t callers = 0;      // of the leases name that of the client before as their caller
  int64_t no_agent = 0;     // of the conversions name no agent: nobody sees their circles
  int64_t scripts = 0;      // of the leases: used by another client than the one that opened them
  int64_t lock_delay = 0;   // of the leases have one
  int64_t checkpoints = 0;  // 1: of leases that go unrenewed remainders are kept
  int64_t renew_percent = 33;  // of the TTL between two renewals

  // Programs that use the library: clients as well, numbered after those that don't.
  int64_t programs = 0;
  int64_t sessions = 1;  // of each, at once
  int64_t threads = 2;   // of each; every one does one thing at a time
  int64_t request_timeout_ms = 5'000;
  int64_t timed = 300;      // of the acquires: wait with a time limit
  int64_t second = 100;     // acquires another lock while it holds one
  int64_t let_go = 300;     // of the releases: nobody waits for the answer
  int64_t hold_on = 50;     // holds for about as long as a TTL
  int64_t chore_ms = 0;     // between two closes, detaches, renewals, ... of a program; 0: never
  int64_t looks_late = 10;  // of the timers: looked at up to 30 ms later
  int64_t adopt = 0;        // of the sessions: for a lease that this or another program had
  int64_t drop = 0;         // of the leases: end with their connection
  int64_t brief = 0;        // of the lives, and adoptions: end while they begin
  int64_t errands = 0;      // of the chores: a program that waits for one lock, and ends
  int64_t forced = 0;       // of the acquires: a lock that admins take from its holders
  int64_t leased_keys = 0;  // of the transactions: put their key under the lease of a session
  int64_t retimed = 0;      // of the chores: give a session another TTL
  int64_t by_hand = 0;      // of the sessions: only their program's chores renew them
  int64_t lookalikes = 0;   // of the programs: know one node, and find an unrelated cell elsewhere
  int64_t max_hold = 0;     // of the acquires: have a maximum hold
  int64_t handed_over = 0;  // of the grants: go to another agent
  int64_t ride_out_ms = 0;  // most sessions of programs ride out for so long
  int64_t short_way = 0;    // of the opens: with a first acquire; 0: programs get no tickets either
  int64_t crowd = 0;        // a library keeps waits back beyond so many; 0: the real limit
  int64_t tenants = 0;      // clients with proven names, under rules that change (tenant.h)
  // 1: in the end, when all is calm, the leader dies, and sessions that do nothing outlive it.
  int64_t last_crash = 0;
  int64_t last_wait = 0;  // 1: then somebody waits for a lock-delay to end (last_wait.h)

  // So many cells follow on the first, one after the other, each made of what one before it left
  // (afterlife.h). 1: the wall clocks by which they are made are wrong.
  int64_t afterlives = 0;
  int64_t odd_wall = 0;
  int64_t survivors = 0;  // of the programs, in thousandths: go on when their cell is replaced
  // Set there, not drawn: this node alone founds the cell; 0: nodes 1 to `nodes` do.
  int64_t alone = 0;

  // Clients are forgotten so soon when they have nothing; 0: in an hour.
  int64_t client_ttl_ms = 0;

  // Set by scenes (scene.h).
  int64_t hasty = 0;  // nodes with a heartbeat of 10 ms and this election timeout: bit 0 is node 1
  int64_t hasty_election_ms = 100;
  int64_t snapshot_ms = 0;      // so long a node checks a snapshot that it has got
  int64_t most_snapshots = 0;   // that one process may need; 0: any number
  int64_t most_leaders = 0;     // ballots in which somebody leads over narrow links; 0: any number
  int64_t steady_ms = 0;        // for so long one ballot has led when the faults end
  int64_t outlasts_stalls = 0;  // 1: no leader steps down while its disk stalls or is slow
  int64_t many_records = 0;     // 1: the records of a majority may be damaged while they run

  // Set by bad days (bad_day.h).
  int64_t holders = 0;        // programs that must keep their locks
  int64_t holder_ttl_ms = 0;  // of all but the first; 0: the default
  int64_t aliases = 0;        // 1: the programs' endpoints are other addresses of the members
  int64_t most_gap_ms = 0;    // between answers to a busy program, without faults; 0: there is none
  int64_t dead_holder = 0;    // 1: one more holder dies, and a program waits for its lock
  int64_t bulk_writes = 0;    // large values that one program has under way at all times
  // If not 0, programs reach only a load balancer. It routes this many consecutive connections of
  // a program to one node, and then moves on to the next node.
  int64_t balancer_streak = 0;
  // One more program is behind a link of its own (ClientLink), if that has a width.
  int64_t remote_width = 0;
  int64_t remote_ms = 0;
  int64_t remote_hidden = 0;
  int64_t remote_holds = 0;    // 1: it has a lock
  int64_t remote_writes = 0;   // the largest transactions that it has under way at all times
  int64_t remote_reads = 0;    // the same of the largest pages
  int64_t late_holders = 0;    // open their sessions during the faults
  int64_t quitter = 0;         // 1: a job tries a late holder's lock just before, and then ends
  int64_t returners = 0;       // 1: the programs that meet the stray cell have used the true one
  int64_t clean_failover = 0;  // 1: the only faults are restarts, and then the leader's failure
  int64_t stray = 0;           // while this node is down, a cell of one has its address

  bool is_heir = false;  // the cell was restored or forced; not part of a plan

  bool is_hasty(base::NodeId node) const { return (hasty >> (node.value - 1) & 1) != 0; }
  int64_t heartbeat_ms_of(base::NodeId node) const { return is_hasty(node) ? 10 : heartbeat_ms; }
  int64_t election_ms_of(base::NodeId node) const {
    return is_hasty(node) ? hasty_election_ms : election_ms;
  }
  // A real snapshot is that much larger than the twin's: it comes in about as many parts.
  size_t part_bytes_in_use() const {
    const int64_t larger = store != 0 ? 64 : 1;
    return std::min(static_cast<size_t>(snapshot_part_bytes * larger), base::kSnapshotPartBytes);
  }
  uint32_t machines() const { return static_cast<uint32_t>(nodes + spares); }
  // What a node's first build knows.
  base::FeatureLevel level_of(base::NodeId node) const {
    const bool is_newer = (static_cast<uint64_t>(newer) >> (node.value - 1) & 1) != 0;
    return is_newer ? base::kFeatureLevel : base::FeatureLevel{static_cast<uint64_t>(level)};
  }
  // What all founders know.
  base::FeatureLevel founding_level() const {
    base::FeatureLevel least = base::kFeatureLevel;
    for (uint64_t node = 1; node <= machines(); ++node) {
      if (founds({node})) least = std::min(least, level_of({node}));
    }
    return least;
  }
  // The others have empty disks, and may be added.
  bool founds(base::NodeId node) const {
    return alone != 0 ? node.value == static_cast<uint64_t>(alone)
                      : node.value <= static_cast<uint64_t>(nodes);
  }
  uint32_t client_count() const { return static_cast<uint32_t>(clients); }
  uint32_t program_count() const { return static_cast<uint32_t>(programs); }
};

// Sets those limits for the run that comes.
void set_limits(const Options& options);

// Draws a mix from the seed.
Options draw_options(uint64_t seed);
// "nodes=3 clients=6 ...", in the form that set_options() reads.
std::string describe(const Options& options);
// Only what is unlike `other`.
std::string describe_changes(const Options& options, const Options& other);
// Takes "nodes=5 ttl_ms=900". False: there is something else in it; `why` says what.
bool set_options(Options& options, std::string_view text, std::string& why);

// Where a node is reached until it moves.
inline std::string first_address(base::NodeId node) {
  return "node" + std::to_string(node.value) + ":1";
}

// A test restore may listen there (drill.h). The node itself never answers at this address.
inline std::string drill_address(base::NodeId node) {
  return first_address(node) + "0";
}

inline int64_t draw_between(base::Random& random, int64_t low, int64_t high) {
  return static_cast<int64_t>(
      random.between(static_cast<uint64_t>(low), static_cast<uint64_t>(high)));
}

inline bool chance_of(base::Random& random, int64_t per_mille) {
  return random.below(1000) < static_cast<uint64_t>(per_mille);
}

}  // namespace holdfast::sim
