// Succession: a cell ends when it meets a newer cell that was made from it (--force-new-cell,
// `lockctl snapshot restore`).
//
// A node of the old cell that comes back, or that never heard of the end, would grant the same
// locks as the new cell. It finds out when it dials a member of its cell, and a node of a later,
// related cell answers at that address (base/kinship.h). The old node then stops, and never serves
// from this directory again.
//
// That holds even if a majority of the old cell still runs and the new cell was a mistake. One of
// the two must end, and only the new one can continue. Its tokens are greater, so a resource that
// has seen one of them refuses every later token of the old cell.
//
// A cell that has never led is no heir. It has no tokens yet, and may never have a majority.
//
// A backup that is restored elsewhere, as a test, must not end the cell. So a node that dials this
// one doesn't count, and neither does an address at which the member has never answered.
#pragma once

#include <optional>
#include <string>

#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/message.h"

namespace holdfast::paxos {

// `peer` answered when this node dialled `member`, and its cell has higher revisions than ours.
// Returns the reason why our cell has ended, or nullopt if it hasn't.
std::optional<std::string> check_succession(const Membership& members, base::NodeId member,
                                            const Hello& peer);

}  // namespace holdfast::paxos
