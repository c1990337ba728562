// Batcher: commands that wait to be proposed, and those under way (P12).
#pragma once

#include <cstddef>
#include <deque>
#include <optional>
#include <unordered_map>
#include <vector>

#include "lockcore/base/ballot.h"
#include "lockcore/base/ids.h"
#include "lockcore/base/time.h"
#include "lockcore/locks/command.h"

namespace holdfast::node {

// A request that has to wait is tested for a deadlock, which looks at all waits of its lease. So a
// batch has no more commands that may wait, and a turn that has applied as many applies no more.
constexpr size_t kMaxWaitsAtOnce = 256;
bool may_wait(const locks::Command& command);

class Batcher {
 public:
  // A batch in a slot of the present ballot, kept decoded so that the leader need not decode it.
  struct Proposed {
    base::Slot slot;
    locks::Batch batch;
    base::Instant at;
    size_t bytes = 0;
  };

  void add(locks::Command&& command);
  // Large commands wait while much is under way, or while the record is behind, and other clients'
  // small ones go past them. Each client's own commands keep their order.
  void hold_back_large(bool hold) { holds_large_ = hold; }
  bool has_room_for(const locks::Command& command) const;
  bool ready() const { return is_large_next() || is_small_next(); }
  bool full() const;  // a whole batch is waiting: worth a slot although the writer is busy
  size_t pending() const { return queue_.size() + large_.size() + proposed_commands_; }

  // Takes as many commands as one batch may have.
  locks::Batch seal(uint64_t cell_time_ms, uint64_t wall_ms);
  void proposed(Proposed batch);
  // What this leader proposed for `slot`, if it did, in the present ballot.
  std::optional<Proposed> take_proposed(base::Slot slot);

  void check_invariants() const;  // aborts if the sums are wrong

 private:
  struct Queued {
    locks::Command command;
    size_t bytes;
    uint64_t arrival;
  };
  bool is_large_next() const;
  bool is_small_next() const;
  void move_next_to(locks::Batch& batch);

  std::deque<Queued> queue_, large_;
  std::unordered_map<base::ClientId, size_t> in_large_;  // how many commands of each client
  uint64_t arrivals_ = 0;
  bool holds_large_ = false;
  size_t queued_bytes_ = 0;        // of both queues
  size_t proposed_bytes_ = 0;      // sum over proposed_
  std::deque<Proposed> proposed_;  // by slot, ascending
  size_t proposed_commands_ = 0;   // sum over proposed_
};

}  // namespace holdfast::node
