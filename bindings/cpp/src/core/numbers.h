// Numbers: the client's id at the cell, and the numbers that make each mutation act once (G7).
//
// The cell keeps the answer to each number until the client says that it has arrived. So every new
// command tells the lowest unanswered number, and the answered ones above it.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "lockcore/base/limits.h"
#include "lockcore/locks/command.h"

namespace holdfast::client {

// Answered numbers that one command tells.
constexpr size_t kMaxTold = 512;

// A client id that the first command under it registers (lockcore/node/tickets.h).
struct Ticket {
  base::ClientId client;
  uint64_t kept_until_ms = 0;  // cell time before which no record of it is dropped as idle
};

class Numbers {
 public:
  base::ClientId client() const { return client_; }  // 0: the cell has given none, or forgotten it
  uint64_t kept_until_ms() const { return kept_until_ms_; }  // of a ticket; else 0
  void set_client(base::ClientId client, uint64_t kept_until_ms = 0);

  void give(locks::OpId& id);
  // The client wants no answer to this number any more. `heard`: the cell has applied the command,
  // and so knows what the command told.
  void settle(const locks::OpId& id, bool heard);
  void drop(locks::OpId& id);  // the cell has no record of the number

  // Whether the cell would keep the answer to one more number.
  bool has_room() const;
  size_t unanswered() const { return unanswered_.size(); }

  void check_invariants() const;

 private:
  base::ClientId client_;
  uint64_t kept_until_ms_ = 0;
  uint64_t last_ = 0;
  std::set<uint64_t> unanswered_;
  std::vector<uint64_t> to_tell_;  // answered, and not told yet
};

}  // namespace holdfast::client
