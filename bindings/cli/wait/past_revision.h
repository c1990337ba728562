// Checks that the cell has reached a revision that the user typed.
#pragma once

#include <fmt/format.h>

#include "bindings/cli/exit_codes.h"
#include "holdfast/holdfast.h"

namespace holdfast::cli {

// A unix time or a date such as 20261226 looks like a revision, but would never match anything. The
// next revision is allowed, because a script resumes there after the last event that it saw.
inline void require_reached(Cell& cell, EventsQuery query, const char* option, uint64_t revision) {
  query.after = 0;  // with a future `after`, the cell would report that as its newest revision
  query.limit = 1;
  const uint64_t newest = cell.events(query).revision;
  if (revision - 1 <= newest) return;
  throw UsageError(
      fmt::format("{} {}: the cell has only reached revision {}; a plain "
                  "number is read as a revision, not a time",
                  option, revision, newest));
}

}  // namespace holdfast::cli
