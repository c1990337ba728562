// What a cell tells about its locks, leases, history and nodes, as plain structs. The library hands
// them to programs, and lockctl and the HTTP API write them as JSON.
//
// Installed as <holdfast/results.h>, which holdfast.h includes.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

// Without a folder, since they are neighbours both here and where they are installed.
#include "access.h"
#include "keys.h"
#include "spare.h"

namespace holdfast {

using std::chrono::milliseconds;

// As whom the cell takes a client's calls.
struct Identity {
  std::string name;                 // "alice", "unix:alice", or "*" without a proof
  std::vector<std::string> groups;  // "@billing", "@unix:ops"
  std::string via;                  // what proves the name: "tls", "unix" or "none"
  std::string certificate;          // "cert:" and its SHA-256; empty without one
  int64_t expires_at_ms = 0;        // wall time at which it or its CA ends; 0: there is none
  bool expired = false;             // the client may renew and release, and gets nothing new
  bool local_admin = false;         // root or the daemon's user, on a unix socket
  Spare<> spare = {};
};

// How one node is protected.
struct Protection {
  struct PlainHost {
    std::string host;
    uint64_t connections = 0;          // that are open now
    std::chrono::milliseconds age{0};  // since the last one was open
  };
  std::string tls;                        // "off", "optional", "required"; empty: it didn't answer
  int64_t certificate_expires_at_ms = 0;  // wall time; 0: it has none
  std::vector<std::string> warnings;      // it is open to strangers, its certificate ends soon, ...
  std::vector<PlainHost> without_tls;     // while TLS is optional: who came without it lately
  Spare<> spare = {};
};

struct Owner {
  std::string host;
  uint64_t pid = 0;
  std::string boot_id;
  std::string program;
  std::string user;
  std::string reason;
  std::string version;
  int64_t started_at_ms = 0;
  Spare<> spare = {};
};

// In the structs below, fields that end in at_ms or since_ms are wall times of the node that led
// then. `age` is measured by the cell's own steady time.
struct Holder {
  std::string lease;
  uint64_t holder = 0;
  std::string mode;
  uint32_t permits = 1;
  uint64_t token = 0;
  int64_t acquired_at_ms = 0;
  Owner owner;  // reason: the acquire's own, if it gave one, else the lease's
  milliseconds age{0};
  // Until its max_hold is over, or the hold_at_least of its closed session. At least 1; 0: neither.
  alignas(8) milliseconds ends_in{0};
  alignas(8) bool kept = false;  // its session has ended; the cell keeps it for hold_at_least
  Spare<6> spare = {};
};
struct Waiter {
  std::string lease;
  uint64_t holder = 0;
  std::string mode;
  uint32_t permits = 1;
  uint64_t position = 0;
  int64_t waiting_since_ms = 0;
  Owner owner;
  uint64_t converts = 0;  // the token of the hold whose mode it is to change; 0: a new hold
  milliseconds age{0};
  Spare<> spare = {};
};
struct LockInfo {
  std::string name;
  std::string kind = "lock";    // lock, semaphore, election
  std::string mode;             // of the holders, the strongest; empty when free
  uint32_t capacity = 0;        // of a semaphore
  std::vector<Holder> holders;  // in grant order
  std::vector<Waiter> waiters;  // in queue order, conversions first
  uint64_t revision = 0;
  milliseconds delay_remaining{0};  // how long a lock-delay or a forced hold may still block it
  std::string value;                // what an election's leader says of itself
  uint64_t as_of = 0;               // the cell's revision when it was read
  std::string drain;                // why a drain keeps it from being granted; empty: none does
  // The true numbers: the two lists are cut where a message would be too large.
  uint64_t holder_count = 0, waiter_count = 0;
  Spare<> spare = {};
};
struct LeaseInfo {
  std::string lease;
  milliseconds ttl{0};
  milliseconds remaining{0};  // by the leader's clock
  int64_t opened_at_ms = 0;
  Owner owner;
  std::vector<std::pair<std::string, uint64_t>> holds;  // lock, token
  uint64_t waits = 0;
  uint64_t hold_count = 0;  // `holds` ends where the message would be too large
  milliseconds age{0};
  Spare<> spare = {};
};
// One thing that happened, as the history keeps it.
struct Event {
  uint64_t revision = 0;
  // grant, release, expire, force, queue, cancel, convert, delay, value, put, delete, lease-open,
  // lease-close, lease-expire, deadlock, member, policy
  std::string type;
  std::string name;  // of the lock or key; empty for a lease
  std::string value;
  uint64_t token = 0;
  std::string lease;
  Owner owner;             // of the lease; in a transaction's events, only the caller's proven name
  std::string cause;       // free, waited, busy, released, expired, closed, forced, ...
  int64_t at_ms = 0;       // wall time
  std::string mode;        // of a hold or wait; else empty
  uint32_t permits = 0;    // the same; else 0
  milliseconds waited{0};  // a grant, conversion or cancel: in the queue
  milliseconds held{0};    // a hold's end: how long it lasted
  std::string note;        // what for; why it was forced, and by whom
  Spare<> spare = {};
};
struct EventsPage {
  std::vector<Event> events;  // oldest first; may be empty although there are more
  uint64_t upto = 0;          // go on after this
  uint64_t revision = 0;      // the newest there is; with `upto` equal to it there is no more now
};

// A value of SQLite; a blob is told apart from a text by its type.
using SqlValue =
    std::variant<std::monostate, int64_t, double, std::string, std::vector<unsigned char>>;
struct SqlRows {
  std::vector<std::string> columns;
  std::vector<std::vector<SqlValue>> rows;
  bool more = false;  // there are more than 1000 rows, or than fit in a message
  // What the columns that end in cell_ms count up to now, so that the difference is an age; 0: the
  // node is of an older version.
  uint64_t cell_time_ms = 0;
  Spare<> spare = {};
};

// One who keeps somebody waiting.
struct Blocker {
  std::string lock;  // where it is in the way
  std::string kind;  // holder, waiter (ahead in the queue), delay, drain
  std::string lease;
  uint64_t holder = 0;
  std::string mode;
  uint32_t permits = 0;
  uint64_t token = 0;         // of a holder; of a delay that waits for a forced hold's program
  uint64_t position = 0;      // of a waiter, from 1
  milliseconds age{0};        // held, or waiting, for so long
  milliseconds remaining{0};  // of a delay; of a holder: until its lease ends if it isn't renewed
  Owner owner;
  bool seen = false;              // it appears earlier in the tree, with its blockers
  std::vector<Blocker> blockers;  // what keeps it waiting
  alignas(8) bool kept = false;   // as Holder::kept
  Spare<7> spare = {};
};
struct Why {
  std::string name;  // of the lock, or the lease
  std::string text;  // the whole explanation, for people
  std::vector<Blocker> blockers;
  bool truncated = false;  // there are more than 200
};

struct NodeStatus {
  uint64_t id = 0;
  std::string name;
  std::string address;
  // leader, follower, candidate, probing, learner, founding, unreachable
  std::string role;
  bool voter = false;
  uint64_t pid = 0;
  std::string version;
  uint64_t level = 0;  // the feature level that it knows, see Cell::raise_level()
  std::string ballot;  // "round.node"
  uint64_t chosen = 0, applied = 0, recorded = 0, lag = 0;
  std::string waiting_for;  // while founding: whom for
  uint64_t leases = 0, locks = 0, holds = 0, waiters = 0;
  uint64_t log_bytes = 0, state_bytes = 0;
  uint64_t digest_slot = 0;    // of the last Cell::compare_nodes() that it heard of; 0: none
  uint64_t digest = 0;         // of its record at that slot; 0: the record is damaged
  uint64_t verifications = 0;  // how often all of its databases was looked at
  std::string damage;          // what the last look found; empty: nothing
  uint64_t damaged = 0;        // rows of the log, and records, found damaged since it started
  uint64_t mends_through = 0;  // doesn't vote until others told it this slot; 0: it is whole
  uint64_t snapshot_from = 0;  // the node that sends it a snapshot; 0: none does
  uint64_t snapshot_bytes = 0, snapshot_total = 0;  // of it are stored; its size, 0: not known yet
  // By how much its clock runs faster than the leader's, in millionths, give or take
  // clock_error_ppm. Nothing: that isn't known (yet).
  std::optional<int64_t> clock_ppm;
  int64_t clock_error_ppm = 0;
  std::string clock_trouble;       // whose clocks run otherwise than its own; empty: nobody's
  bool clock_stands_back = false;  // a majority's do, and so this node doesn't lead
  int64_t wall_clock_ms = 0;       // what its wall clock showed; 0: an older version doesn't say
  std::string wall_clock_trouble;  // whose differ from it by more than a second; empty: nobody's
  uint64_t disk_free = 0, disk_size = 0;  // bytes, where its data directory is; 0: not known
  std::string disk_trouble;               // that it fills up, or is slow; empty: nothing
  std::string away;  // why the others have no link with it, as one of them says; empty: they have
  Spare<> spare = {};
};
// Something that is wrong with a node or the cell. docs/troubles.md has a heading for each code.
struct Finding {
  std::string code;      // such as "disk_stalled"; later releases add more
  std::string severity;  // critical, warning, note
  uint64_t node = 0;     // the faulty node; 0: it is the cell's own
  std::string message;   // one sentence
  std::string advice;    // what to do
  Spare<> spare = {};
};
struct CellStatus {
  std::string cell;  // 16 hex digits; empty before founding
  uint64_t revision = 0;
  std::vector<NodeStatus> nodes;  // all members, by id
  uint64_t config_version = 0;    // +1 with every membership change
  uint64_t level = 0;             // the feature level that the cell uses
  // Cells of their own to which other nodes that answered belong. If there are any, the endpoints
  // name more than one cell, and each grants the same locks.
  std::vector<CellStatus> others = {};
  alignas(8) uint64_t may_fail = 0;  // how many more voters may fail while the cell serves on
  Spare<7> spare = {};
};
// Who belongs to the cell, as of one moment.
struct Member {
  uint64_t id = 0;
  std::string address;
  bool voter = false;
};
struct Membership {
  uint64_t version = 0;
  std::vector<Member> members;  // by id
  uint64_t level = 0;           // the feature level that the cell uses
};

struct SnapshotPiece {
  uint64_t slot = 0;  // the state is that after this slot of the log
  uint64_t offset = 0;
  uint64_t total_bytes = 0;
  std::string bytes;
};

}  // namespace holdfast
