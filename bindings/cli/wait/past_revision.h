// A revision that the user has typed must be one that the cell has reached.
#pragma once

#include <fmt/format.h>

#include "bindings/cli/exit_codes.h"
#include "holdfast/holdfast.h"

namespace holdfast::cli {

// A unix time or a date such as 20261226 looks like a revision, and would match nothing for ever.
// The next revision is allowed: a script goes on there after the last event that it has seen.
inline void require_reached(Cell& cell, EventsQuery query, const char* option, uint64_t revision) {
  query.after = 0;  // a page that begins in the future names its beginning as the newest revision
  query.limit = 1;
  const uint64_t newest = cell.events(query).revision;
  if (revision - 1 <= newest) return;
  throw UsageError(
      fmt::format("{} {}: the cell has only reached revision {}; a plain "
                  "number is read as a revision, not a time",
                  option, revision, newest));
}

}  // namespace holdfast::cli
