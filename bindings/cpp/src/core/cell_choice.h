// Whether a client may use a cell that hasn't served it so far (S5).
//
// The given endpoints may show two cells, as when one machine was set up anew as a cell of one.
// Both would grant the same locks. So a client hears the endpoints that a cell doesn't list as its
// members, and doesn't use that cell while any endpoint shows another one. Only an heir needs no
// such agreement.
#pragma once

#include <span>
#include <string>

#include "bindings/cpp/src/core/known_node.h"

namespace holdfast::client {

// How long a silent endpoint is waited for, besides its distance: if most endpoints are of the cell
// in question, or else if the endpoint may be a member by another name, or a former member.
constexpr base::Duration kHearMinority = base::Duration::from_ms(250);
constexpr base::Duration kHearAlias = base::Duration::from_ms(1000);
// Neither takes more than this part of a call's timeout.
constexpr int64_t kHearingParts = 4;
// After an attempt has failed, an endpoint counts as absent for this long.
constexpr base::Duration kAbsence = base::Duration::from_ms(10'000);

// A cell's id as people see it: 16 hex digits.
std::string cell_text(uint64_t cell);

struct CellChoice {
  struct Verdict {
    std::string objection;               // empty: the client may use the cell
    bool is_conflict = false;            // two cells answer
    base::Instant until = base::kNever;  // the objection ends by itself then
  };
  Verdict judge(const KnownNode& candidate, base::Instant now) const;

  std::span<const KnownNode> nodes;
  size_t given = 0;      // the first of them
  const ShownCell& own;  // has served the client so far
  bool has_leases = false;
  base::Instant seeking_since;
  base::Duration call_timeout;
};

}  // namespace holdfast::client
