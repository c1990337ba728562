// Why somebody waits: who is in the way, and who is in their way, and so on, for people.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "lockcore/base/state_rows.h"

namespace holdfast::locks {

// A `lockctl run` that runs inside another job, which can't finish before it.
struct NestedJob {
  base::LeaseId lease;
  std::shared_ptr<const base::Owner> owner;
  std::string lock;  // that it holds or, at the end of a chain, waits for; empty if it has none
};

// One who is in the way.
struct Blocker {
  enum class Kind : uint8_t { kHolder = 0, kWaiter = 1, kDelay = 2, kDrain = 3 };  // wire values

  int parent = -1;   // index of whom it keeps waiting; -1: of who asks
  std::string lock;  // where it is in the way
  Kind kind = Kind::kHolder;
  base::LeaseId lease;
  base::HolderId holder;
  base::Token token;  // of a holder; of a delay, if it is the wait of a forced hold
  base::Mode mode = base::Mode::kExclusive;
  uint32_t permits = 0;
  uint64_t position = 0;       // of a waiter, from 1
  uint64_t since_cell_ms = 0;  // held or waiting since
  uint64_t until_cell_ms = 0;  // of a delay, or of a hold that outlives its lease
  uint64_t since_wall_ms = 0;  // of a drain
  std::string reason;
  std::shared_ptr<const base::Owner> owner;
  bool seen = false;  // its agent is in the list before: what keeps it waiting is told there
  bool kept = false;  // as of a HolderInfo
  int chain = -1;     // index of the nested jobs through which it blocks its parent; -1: none
};

// A tree as a list: parents come before their children.
struct Explanation {
  std::vector<Blocker> blockers;
  std::vector<std::vector<NestedJob>> chains;  // each from the outermost job to the waiting one
  bool truncated = false;                      // there are more than were asked for
};

}  // namespace holdfast::locks
