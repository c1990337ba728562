// All locks with their holders and queues, found by name, by token, and by who claims.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "lockcore/base/state_rows.h"
#include "lockcore/locks/dirty_rows.h"
#include "lockcore/locks/forced_holds.h"
#include "lockcore/locks/permit_pool.h"
#include "lockcore/locks/wait_queue.h"

namespace holdfast::locks {

class ClaimTable {
 public:
  explicit ClaimTable(PolicyTable& policies) : policies_(policies) {}
  ~ClaimTable();
  // Claims hold iterators of locks_: moving a map keeps them valid, copying wouldn't.
  ClaimTable(const ClaimTable&) = delete;
  ClaimTable& operator=(const ClaimTable&) = delete;

  const LockMap& locks() const { return locks_; }
  // end(): no such lock, so it is free.
  LockRef find(std::string_view name);
  LockRef end() { return locks_.end(); }
  LockRef lower_bound(std::string_view name);
  LockRef find_or_add(std::string_view name);
  // The hold of this lock with this token; null: there is none.
  Claim* find_hold(std::string_view lock, base::Token token);
  const Claim* find_hold(std::string_view lock, base::Token token) const;
  Claim* find_hold(LockRef lock, base::Token token);
  // What `holder` of `lease` holds of this lock or waits for; null: nothing.
  Claim* find(LockRef lock, const Lease* lease, base::HolderId holder);

  uint64_t size() const { return hold_count_ + waiter_count_; }
  uint64_t hold_count() const { return hold_count_; }
  uint64_t waiter_count() const { return waiter_count_; }
  std::optional<uint64_t> oldest_wait_since_ms() const;
  std::optional<uint64_t> oldest_hold_since_ms() const;

  // Puts a claim at the end of the holders, the waiters or the conversions, as it says itself.
  // `claim` has everything but links; its id is above those of all others in that list. A waiter
  // that is not alone in its request joins the ring of `request`, its last claim so far.
  Claim& add(Claim claim, Claim* request = nullptr);
  // A waiter becomes a holder, with this token, and leaves its ring.
  void grant(Claim& waiter, base::Token token, const base::MetaRow& now);
  // A hold gets another mode. With another token it goes to the end of the holders.
  void convert(Claim& hold, base::Mode mode, base::Token token);
  void set_holder(Claim& hold, base::HolderId holder, base::AgentId agent);
  void set_value(Claim& hold, const std::string& value);
  void set_max_hold(Claim& hold, uint64_t max_hold_ms);
  static void set_forbidden(Claim& hold, bool forbidden);
  // Leaves the lock standing, even if unused: see drop_if_unused(). A waiter leaves its ring; a
  // hold must have no conversion any more.
  void remove(Claim& claim);
  void drop_if_unused(LockRef lock);
  // The lock's row changed, at this revision.
  void change(LockRef lock, base::Revision revision);

  // The locks that have waiters, by name.
  const std::map<std::string_view, const Lock*>& awaited() const { return awaited_; }
  // The locks whose waiters are served in slices, by name.
  const std::set<std::string_view>& backlogs() const { return backlogs_; }
  void set_backlog(LockRef lock, bool backlog);

  // -- permit numbers (M4) -----------------------------------------------------------------------
  // Gives a hold of a semaphore the lowest free numbers. They are free again when the hold is
  // removed, or when the delay or the forced wait ends that took them over.
  void number_permits(Claim& hold);
  // Takes the numbers that a recorded hold or delay has. False: one of them is taken already.
  bool restore_numbers(LockRef lock, const std::vector<uint32_t>& numbers);
  // Aborts unless exactly the numbers of holds, forced holds and delays are taken.
  void check_numbers() const;

  // -- lock-delays -------------------------------------------------------------------------------
  // Adds what this hold, which is being lost, may still be doing. Its numbers go to the delay.
  void delay(Claim& lost, uint64_t until_ms);
  void set_delay(LockRef lock, Delay delay);
  void end_delay(LockRef lock);
  // Ends first; end(): there is none.
  LockRef first_delayed();
  // These two cell times include the waits of forced holds. closed_until() returns 0 for none.
  std::optional<uint64_t> next_delay_end() const;
  uint64_t closed_until(const LockMap::value_type& lock) const;

  // -- forced holds ------------------------------------------------------------------------------
  const ForcedHolds& forced() const { return forced_; }
  // Keeps blocking what this hold blocks, which the caller is about to remove. Takes its numbers.
  void keep_as_forced(Claim& hold, uint64_t until_ms, uint64_t delay_until_ms);
  void add_forced(LockRef lock, base::ForcedHoldRow row);
  // What is left of its lock-delay at `now_ms` joins the lock's delay.
  void remove_forced(LockRef lock, base::Token token, uint64_t now_ms);

  template <class Visit>
  void visit_claims(Visit visit) const {
    for (const auto& [name, lock] : locks_) {
      for (const Claim* claim = first_claim(lock); claim != nullptr; claim = next_claim(*claim)) {
        visit(*claim);
      }
    }
  }

  void take_changes(base::StateWrite& out);
  // As if all had been taken: what was just restored is on the disk.
  void mark_recorded();

 private:
  struct Identity {
    const Lock* lock;
    const Lease* lease;
    base::HolderId holder;
    bool operator==(const Identity&) const = default;
  };
  static Identity identity_of(const Claim* claim) {
    return {&claim->lock->second, claim->lease, claim->holder};
  }
  static Identity identity_of(const Identity& identity) { return identity; }
  // Looked into, never iterated: addresses differ from node to node.
  struct HashIdentity {
    using is_transparent = void;
    template <class Key>
    size_t operator()(const Key& key) const noexcept;
  };
  struct SameIdentity {
    using is_transparent = void;
    template <class A, class B>
    bool operator()(const A& a, const B& b) const noexcept {
      return identity_of(a) == identity_of(b);
    }
  };

  void link(Claim& claim);
  void unlink(Claim& claim);
  static void leave_ring(Claim& waiter);
  void erase_row(Claim& claim);
  // Calls visit(claim) for the holders and then the waiters, while it returns true.
  template <class Visit>
  static void visit_claims_of(const Lock& lock, Visit visit);
  void index(Claim& claim);
  void unindex(Claim& claim);
  void free_numbers(const Lock& lock, const std::vector<uint32_t>& numbers);
  void join_delay(LockRef lock, const Delay& more);

  PolicyTable& policies_;
  LockMap locks_;                // each owns the claims in its lists
  LockRef last_ = locks_.end();  // where the last search ended
  uint64_t hold_count_ = 0;
  uint64_t waiter_count_ = 0;
  // How many began in each step of cell time, but for those of elections.
  std::map<uint64_t, uint64_t> waits_since_, holds_since_;
  // Of crowded locks.
  std::unordered_set<Claim*, HashIdentity, SameIdentity> by_identity_;
  std::unordered_map<base::Token, Claim*> by_token_;
  std::unordered_map<const Lock*, PermitPool> pools_;  // none is empty; never iterated

  DirtyRows<Claim> dirty_claims_;
  DirtyRows<LockMap::value_type> dirty_locks_;
  std::unordered_set<std::string> erased_locks_;  // on the disk; a lock may come back before a take
  std::vector<base::Token> erased_holds_;
  std::vector<base::Revision> erased_waiters_;
  std::set<std::pair<uint64_t, std::string_view>> delays_;  // by their end
  ForcedHolds forced_;
  std::set<std::string_view> backlogs_;
  std::map<std::string_view, const Lock*> awaited_;
};

base::HoldRow hold_row(const Claim& claim);
base::WaiterRow waiter_row(const Claim& claim);
base::LockRow lock_row(const LockMap::value_type& lock);

}  // namespace holdfast::locks
