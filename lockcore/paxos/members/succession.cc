// S5: an old cell must not go on beside the one that was made from it.
#include "lockcore/paxos/members/succession.h"

#include <fmt/core.h>

#include <algorithm>

#include "lockcore/base/kinship.h"
#include "lockcore/paxos/text.h"

namespace holdfast::paxos {

std::optional<std::string> check_succession(const base::Config& ours, base::NodeId member,
                                            const Hello& peer) {
  if (peer.founding != base::FoundingState::kFounded || peer.cell == ours.cell) return std::nullopt;
  const bool is_kin = std::ranges::any_of(ours.members, [&peer](const base::Member& known) {
    return base::are_kin(known.incarnation, peer.incarnation);
  });
  if (!is_kin || ours.find(member) == nullptr) return std::nullopt;
  return fmt::format(
      "{0} belongs to {1}, which was made of {2}, or of the same one, by --force-new-cell or "
      "`lockctl snapshot restore`. So {2} has ended, and this directory must never serve again: "
      "two cells would grant the same locks. If a backup was restored on each machine, restore it "
      "once, and give each node its directory of that one restore. A node that is to belong to the "
      "new cell joins it (--join) with a new id and an empty data directory",
      node_text(peer.node, peer.address), cell_text(peer.cell), cell_text(ours.cell));
}

}  // namespace holdfast::paxos
