// Succession: a cell shuts down when it meets a newer cell that was created from it (by
// --force-new-cell or `lockctl snapshot restore`).
//
// A node of the old cell that restarts, or that kept running, would grant the same locks as the new
// cell. It detects this when it connects to a member of its own cell, and a node of a newer,
// related cell responds at that address (base/kinship.h). The old node then exits, and never serves
// from its data directory again.
//
// This applies even if a majority of the old cell is still running and the new cell was a mistake.
// One of the two must stop, and only the new one can continue: its tokens are greater, so a
// resource that has seen one of them rejects every later token of the old cell.
//
// A cell that has never had a leader is not a successor: it has issued no tokens, and may never
// have a majority.
//
// A test restore on another machine must not shut the cell down. So an incoming connection doesn't
// count, and neither does an address at which the member has never responded.
#pragma once

#include <optional>
#include <string>

#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/message.h"

namespace holdfast::paxos {

// `peer` responded when this node connected to `member`, and its cell has higher revisions. Returns
// the reason why this node's cell must shut down, or nullopt if `peer` is not a successor.
std::optional<std::string> check_succession(const Membership& members, base::NodeId member,
                                            const Hello& peer);

}  // namespace holdfast::paxos
