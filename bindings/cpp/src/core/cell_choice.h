// CellChoice: decides whether a client may start using a cell that hasn't served it before (S5).
//
// The configured endpoints may lead to two cells, for example if one machine was reinstalled as a
// single-node cell. Both would grant the same locks. So a client first queries the endpoints that a
// cell doesn't list as members, and doesn't use the cell while any endpoint reports a different
// one. A successor of the client's current cell is exempt from this check.
#pragma once

#include <span>
#include <string>

#include "bindings/cpp/src/core/endpoint.h"

namespace holdfast::client {

// How long to wait for an unresponsive endpoint before using the candidate cell, plus two round
// trips. kHearMinority applies if most endpoints belong to that cell. Otherwise kHearAlias applies
// if the endpoint may be a member under another name, or a former member.
constexpr base::Duration kHearMinority = base::Duration::from_ms(250);
constexpr base::Duration kHearAlias = base::Duration::from_ms(1000);
// Both waits are capped at the call's timeout divided by this.
constexpr int64_t kHearingParts = 4;
// After a connection fails without any response, its endpoint counts as absent for this long.
constexpr base::Duration kAbsence = base::Duration::from_ms(10'000);

// Formats a cell ID as 16 hex digits.
std::string cell_text(uint64_t cell);

struct CellChoice {
  struct Verdict {
    std::string objection;               // empty: the client may use the cell
    bool is_conflict = false;            // the endpoints lead to two cells
    base::Instant until = base::kNever;  // when the objection expires
  };
  Verdict judge(const Endpoint& candidate, base::Instant now) const;

  std::span<const Endpoint> nodes;
  size_t given = 0;      // the first `given` nodes are the configured endpoints
  const ShownCell& own;  // the cell that has served the client so far
  bool has_leases = false;
  base::Instant seeking_since;
  base::Duration call_timeout;
};

}  // namespace holdfast::client
