// Numbers: the client's ID, and the request numbers that make each mutation execute once (G7).
//
// The cell stores the response to each number until the client acknowledges it. So every new
// command carries the lowest unanswered number, and the answered numbers above that.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "lockcore/base/limits.h"
#include "lockcore/locks/command.h"

namespace holdfast::client {

// The most answered numbers that one command acknowledges.
constexpr size_t kMaxTold = 512;

// A client ID that is registered by the first command that uses it (lockcore/node/tickets.h).
struct Ticket {
  base::ClientId client;
  uint64_t kept_until_ms = 0;  // until this cell time, the client's record can't expire as idle
};

class Numbers {
 public:
  base::ClientId client() const { return client_; }          // 0: not assigned yet, or forgotten
  uint64_t kept_until_ms() const { return kept_until_ms_; }  // 0 unless the ID is a ticket's
  void set_client(base::ClientId client, uint64_t kept_until_ms = 0);

  void give(locks::OpId& id);
  // Marks the number as answered or abandoned, so that a later command acknowledges it. `heard`:
  // the cell has applied the command, and so has received the acknowledgements that it carried.
  void settle(const locks::OpId& id, bool heard);
  void drop(locks::OpId& id);  // clears a number that the cell has no record of

  // Whether the cell has space to store one more response for this client.
  bool has_room() const;
  size_t unanswered() const { return unanswered_.size(); }

  void check_invariants() const;

 private:
  base::ClientId client_;
  uint64_t kept_until_ms_ = 0;
  uint64_t last_ = 0;
  std::set<uint64_t> unanswered_;
  std::vector<uint64_t> to_tell_;  // answered, but not yet acknowledged
};

}  // namespace holdfast::client
