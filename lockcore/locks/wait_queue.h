// One lock: who holds it, who waits for it, and who is next.
//
// Fairness (G6): a request is granted when it conflicts with no holder and with nobody who
// waits ahead of it. So nobody is overtaken by a conflicting later request, neighbouring compatible
// waiters go together, and a shared request behind a waiting exclusive one waits as well.
//  - A conversion waits ahead of all others: its holder has been served already.
//  - At a semaphore everybody conflicts with who waits ahead: a small request behind a large one
//    waits, or the large one would never be served.
//  - A request for several locks has a place in the queue of each, and is granted when its turn has
//    come in all of them. Until then it holds none, and whoever comes after it and conflicts waits
//    behind it everywhere. Requests are queued in one order, the same in every lock, so that two of
//    them never wait for each other, and neither kind of request can starve the other.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lockcore/base/state_rows.h"
#include "lockcore/locks/compact_name.h"
#include "lockcore/locks/dirty_rows.h"
#include "lockcore/locks/intrusive_list.h"
#include "lockcore/locks/lease_table.h"
#include "lockcore/locks/modes.h"

namespace holdfast::locks {

using ClaimsOfLock = IntrusiveList<Claim, kLinkInLock>;
using ClaimsOfLease = IntrusiveList<Claim, kLinkInLease>;

// Exists while somebody waits: most locks never need one.
struct WaitQueue {
  // Each in the order in which the requests were chosen.
  ClaimsOfLock conversions;
  ClaimsOfLock waiters;
  ModeCounts modes;  // of both
  ModeCounts conversion_modes;
  // Of `waiters`, by mode; null: none. They say what stands ahead of a waiter, without a walk.
  std::array<const Claim*, kModeCount> first_of_mode{};

  void add(Claim& claim);
  void remove(Claim& claim);
  bool empty() const { return conversions.empty() && waiters.empty(); }
};

// After the loss of a holder with a lock-delay: what it may still be doing.
struct Delay {
  uint64_t until_ms = 0;                      // cell time
  ModeSet blocks = 0;                         // what conflicts with the modes that were lost
  uint64_t permits = 0;                       // that were lost
  std::vector<uint32_t> permit_numbers = {};  // of those, in any order
};

// What the holders of a lock have, together.
struct Held {
  ModeCounts modes;
  uint64_t permits = 0;
};

// What the former holders of a lock may still be doing.
struct Lost {
  std::optional<Delay> delay;
  Held forced;  // the sum of the lock's ForcedHolds
};

struct Lock {
  ClaimsOfLock holders;              // in grant order
  std::unique_ptr<Held> of_several;  // null: at most one holder, whose claim says it all
  base::Revision revision;           // of its last change
  std::unique_ptr<WaitQueue> queue;  // null: nobody waits
  std::unique_ptr<Lost> lost;        // null: no lock-delay and no forced hold
  uint32_t capacity = 0;
  RowMark mark;
  base::LockKind kind = base::LockKind::kLock;
  bool crowded = false;       // has so many claims that they are looked up in an index
  bool touched = false;       // in the list of those that a command has yet to serve
  bool drained = false;       // a drain keeps it from being granted to anybody
  bool backlog = false;       // LockRow::backlog
  bool capacity_set = false;  // LockRow::capacity_set

  Held held() const;
  const Delay* delay() const { return lost != nullptr && lost->delay ? &*lost->delay : nullptr; }
  void add_holder(Claim& hold);
  void remove_holder(Claim& hold);
  void set_mode(Claim& hold, base::Mode mode);

  bool unused() const { return holders.empty() && queue == nullptr && lost == nullptr; }
  uint32_t claim_count() const { return held().modes.total() + waiter_count(); }
  uint32_t waiter_count() const { return queue == nullptr ? 0 : queue->modes.total(); }
  bool counts_permits() const { return kind == base::LockKind::kSemaphore; }
};
static_assert(sizeof(Lock) <= 56, "with it a node of LockMap just fits the allocator's 96 bytes");

// By name: listings ask for a prefix, in order.
using LockMap = std::map<CompactName, Lock, std::less<>>;
using LockRef = LockMap::iterator;

struct OpEntry;

// What its holder says, and its permit numbers. Most claims have neither.
struct Words {
  std::string reason;  // what for
  std::string value;   // what it says of itself
  uint64_t max_hold_ms = 0;
  std::vector<uint32_t> permit_numbers = {};
};

// One request of one lock under a lease: waiting, then held. Which one it is, is told by
// (lock, lease, holder); two holds of one lease conflict like any others. A conversion is a claim
// of its own, beside the hold that it is to change.
struct Claim {
  ListLink<Claim> links[2];  // kLinkInLock, kLinkInLease
  base::Revision id;         // held: the token; waiting: the revision at which it queued
  LockRef lock;
  Lease* lease = nullptr;
  // Held: the conversion that waits to change it, if any. A conversion: the hold. Else, waiting:
  // the next claim of the same request, in a ring in the order of the request; mostly itself.
  Claim* partner = nullptr;
  base::HolderId holder;
  base::AgentId agent;
  union {
    OpEntry* op = nullptr;  // while it waits: the pending operation that asked for it
    uint64_t number;        // held: which of its client's operations that was
  };
  uint64_t since_wall_ms = 0;    // held or waiting since
  uint64_t since_cell_ms = 0;    // the same moment
  std::unique_ptr<Words> words;  // null: none
  RowMark mark;
  uint32_t permits = 1;
  base::Mode mode = base::Mode::kExclusive;
  bool held = false;
  bool converts = false;
  bool forbidden = false;  // a hold of a lock that the name of its lease may not use any more
};

inline Held Lock::held() const {
  if (of_several != nullptr) return *of_several;
  Held held;
  if (const Claim* only = holders.front()) {
    held.modes.add(only->mode);
    held.permits = only->permits;
  }
  return held;
}

// A hold whose lease was adopted, and that nobody has taken up since.
inline bool is_orphan(const Claim& claim) {
  return claim.held && claim.agent == base::kNoAgent;
}

inline const std::vector<uint32_t>& permit_numbers_of(const Claim& claim) {
  static const std::vector<uint32_t> kNone;
  return claim.words == nullptr ? kNone : claim.words->permit_numbers;
}

// A hold that has outlived its lease, by the lease's minimum hold.
inline bool is_kept(const Claim& claim) {
  return claim.lease->row.ended != 0 && claim.lease->row.kept_until_ms != 0;
}

// The cell time at which a hold ends by its maximum, or by the minimum of its ended lease; 0:
// never.
inline uint64_t end_of_hold(const Claim& hold) {
  if (hold.lease->row.ended != 0) return hold.lease->row.kept_until_ms;
  const uint64_t most_ms = hold.words == nullptr ? 0 : hold.words->max_hold_ms;
  return most_ms == 0 ? 0 : hold.since_cell_ms + most_ms;
}

// Would a new request be granted now?
bool grantable(const Lock& lock, base::Mode mode, uint32_t permits);
// Do only a lock-delay and forced holds stand in its way?
bool only_delayed(const Lock& lock, base::Mode mode, uint32_t permits);
// Would this hold be given `mode` now, if it asked?
bool convertible(const Claim& hold, base::Mode mode);

// The first waiter whose turn it is; null: nobody's. Of a request for several locks, the claim on
// this one.
Claim* next_grantable(const Lock& lock);
// The same among this waiter, which may be null, and those behind it.
Claim* next_grantable_from(Claim* waiter);

// The claims of a lock, one after the other: holders, conversions, waiters. Null: no more.
const Claim* first_claim(const Lock& lock);
const Claim* next_claim(const Claim& claim);
// Both are claims on one lock. Does `waiter` wait until `other` is gone?
bool stands_in_the_way(const Claim& other, const Claim& waiter);

}  // namespace holdfast::locks
