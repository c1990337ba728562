// How long those who wait for a lock will presumably wait: by how long it was held lately.
#pragma once

#include <vector>

#include "bindings/cli/text/results.h"

namespace holdfast::cli {

// Each group of waiters that go together is taken to hold the lock for the mean of its last holds,
// one group after the other. Nothing is known, and so nothing said, of a lock that nobody has let
// go lately, or under a drain.
// `lately`: events of the lock, oldest first.
Estimates estimate_waits(const LockInfo& lock, const std::vector<Event>& lately);
// Asks the cell for the events, if anybody waits.
Estimates estimate_waits(Cell& cell, const LockInfo& lock);

}  // namespace holdfast::cli
