// The leases, the claims under each, and the owners that they share.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "lockcore/base/state_rows.h"
#include "lockcore/locks/dirty_rows.h"
#include "lockcore/locks/intrusive_list.h"
#include "lockcore/locks/lease_map.h"

namespace holdfast::locks {

struct Claim;
struct Key;
class PolicyTable;
// Which of Claim::links is which.
constexpr size_t kLinkInLock = 0;
constexpr size_t kLinkInLease = 1;

using KeysOfLease = IntrusiveList<Key, 0>;

struct Lease;
// Between living leases, by LeaseRow::caller. A caller is older than those it calls: no circles.
struct Calls {
  Lease* caller = nullptr;
  std::map<base::LeaseId, Lease*> called;
};

struct Lease {
  base::LeaseRow row;
  IntrusiveList<Claim, kLinkInLease> holds;  // in grant order
  IntrusiveList<Claim, kLinkInLease> waits;  // in queue order
  KeysOfLease keys;                          // in the order of their last changes
  std::unique_ptr<Calls> calls;              // null for most
  // No claim has a higher agent; UINT32_MAX: any may. Nodes may differ in it.
  uint32_t highest_agent = 0;
  uint32_t hold_count = 0;
  uint32_t wait_count = 0;
  uint32_t orphan_count = 0;     // holds of before it was adopted that nobody has taken up
  uint32_t forbidden_count = 0;  // holds and keys that its name may not use any more
  RowMark mark;

  void note_agent(base::AgentId agent) {
    const auto capped = static_cast<uint32_t>(std::min<uint64_t>(agent.value, UINT32_MAX));
    highest_agent = std::max(highest_agent, capped);
  }
  bool may_have_claim_of(base::AgentId agent) const {
    return highest_agent == UINT32_MAX || agent.value <= highest_agent;
  }
};
static_assert(sizeof(Lease) <= 192, "the allocator's next size is 224 bytes");

// One copy of each owner, however many leases name it: a process may have thousands of leases.
class OwnerPool {
 public:
  std::shared_ptr<const base::Owner> share(const base::Owner& owner);
  // One lease less names `owner`. Others may go on reading it: events do, on their way to the disk.
  void drop(const base::Owner& owner);

 private:
  struct Entry {
    std::shared_ptr<const base::Owner> owner;
    uint64_t leases = 0;
  };
  struct Hash {
    size_t operator()(const base::Owner* owner) const { return base::hash_of(*owner); }
  };
  struct SameAs {
    bool operator()(const base::Owner* a, const base::Owner* b) const { return *a == *b; }
  };
  Entry* find(const base::Owner& owner);

  // Keys point at the owners in the entries.
  std::unordered_map<const base::Owner*, Entry, Hash, SameAs> entries_;
  Entry* last_ = nullptr;  // that was asked for: to compare is cheaper than to hash
};

inline bool is_bound(const base::LeaseRow& row) {
  return row.adopted != 0 || row.drop_on_disconnect || row.ttl_number != 0;
}

class LeaseTable {
 public:
  explicit LeaseTable(PolicyTable& policies) : policies_(policies) {}

  Lease* find(base::LeaseId id);
  const Lease* find(base::LeaseId id) const;
  Lease* find_living(base::LeaseId id);
  size_t size() const { return leases_.size(); }
  // Leases that have ended, and still have holds or keys.
  const std::set<base::LeaseId>& ended() const { return ended_; }
  // Leases that have ended and keep their holds for now (LeaseRow::min_hold_ms), by that time.
  const std::set<std::pair<uint64_t, base::LeaseId>>& kept() const { return kept_; }
  // It joins kept() if it has a kept_until_ms, and else ended().
  void mark_ended(Lease& lease, uint8_t how, std::string_view note);
  void set_kept_until(Lease& lease, uint64_t cell_time_ms);  // of a living lease
  void stop_keeping(uint64_t cell_time_ms);  // moves the leases whose time is over to ended()
  void stop_keeping(Lease& lease);           // moves this one of kept() there
  // The first end of a minimum hold after this cell time, among the leases that live.
  std::optional<uint64_t> next_min_hold_end(uint64_t after_ms) const;

  void reserve(size_t leases) { leases_.reserve(leases); }
  // `row.owner` is replaced by the shared copy. Ids come in ascending order.
  Lease& add(base::LeaseRow row, const base::Owner& owner);
  // It has no claims and no keys any more.
  void remove(Lease& lease);
  // How many are renewed by their clients alone: those that were adopted, so that whoever had them
  // hears that they are gone, and those that end with a connection, their client's.
  size_t bound() const { return bound_; }
  // Another client's from now on. Its next leader gives it its whole TTL.
  void adopt(Lease& lease, base::ClientId by, uint64_t number);
  void set_owner(Lease& lease, const base::Owner& owner);
  void count_loss(Lease& lease);
  void set_ttl(Lease& lease, uint64_t ttl_ms, uint64_t number);
  // What is left of it, by a checkpoint; 0: all.
  void set_left(Lease& lease, uint64_t left_ms);

  // Calls visit(lease) in ascending order of ids above `after`, while it returns true.
  template <class Visit>
  void visit_above(base::LeaseId after, Visit visit) const {
    leases_.visit_above(after, [&](const auto& lease) { return visit(std::as_const(*lease)); });
  }

  void take_changes(base::Changes<base::LeaseRow, base::LeaseId>& out);
  // As if all had been taken: what was just restored is on the disk.
  void mark_recorded();

 private:
  void file_ended(const base::LeaseRow& row);
  void link_to_caller(Lease& lease);
  static void unlink_calls(Lease& lease);

  PolicyTable& policies_;
  LeaseMap<std::unique_ptr<Lease>> leases_;
  std::set<base::LeaseId> ended_;
  std::set<std::pair<uint64_t, base::LeaseId>> kept_;
  std::set<std::pair<uint64_t, base::LeaseId>> to_keep_;  // the living with a kept_until_ms
  size_t bound_ = 0;
  OwnerPool owners_;
  DirtyRows<Lease> dirty_;
  std::vector<base::LeaseId> erased_;
};

}  // namespace holdfast::locks
