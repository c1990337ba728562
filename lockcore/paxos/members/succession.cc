// S5: whether the peer's cell is in the same family as this node's (base/kinship.h).
#include "lockcore/paxos/members/succession.h"

#include <fmt/format.h>

#include <algorithm>

#include "lockcore/base/kinship.h"
#include "lockcore/base/mutant.h"
#include "lockcore/paxos/text.h"

namespace holdfast::paxos {

namespace {

bool is_related(const base::Config& ours, const Hello& peer) {
  if (base::are_kin(ours.cell, peer.cell) && !HF_MUTANT(kin_by_members_alone)) return true;
  // Also compare incarnations, in case a cell was created by an older release, or from its backup.
  return base::are_kin(ours.cell, peer.incarnation) ||
         std::ranges::any_of(ours.members, [&peer](const base::Member& known) {
           return base::are_kin(known.incarnation, peer.incarnation) ||
                  base::are_kin(known.incarnation, peer.cell);
         });
}

// Whether `peer` has replaced `member`: it has the member's data directory, or the address at which
// the member last responded. The configured address isn't enough: if an operator names the machine
// of a test restore in `member add` or `member update`, every node would connect to it, and exit.
bool has_replaced_member(const Membership& members, const base::Member& member, const Hello& peer) {
  if (HF_MUTANT(any_address_ends_a_cell)) return true;
  if (member.incarnation && member.incarnation == peer.incarnation) return true;  // force-new-cell
  return !peer.dialled.empty() && peer.dialled == members.answered_at(member.id);
}

}  // namespace

std::optional<std::string> check_succession(const Membership& members, base::NodeId member,
                                            const Hello& peer) {
  const base::Config& ours = members.config();
  if (peer.founding != base::FoundingState::kFounded || peer.cell == ours.cell) return std::nullopt;
  // A cell that has never had a leader is not a successor. Check that here, because an older
  // release reports its revision even before its first election (Node::hello).
  const bool never_voted = !peer.promised && peer.config_version.value == 1;
  if (never_voted && !HF_MUTANT(heir_before_it_led)) return std::nullopt;
  const base::Member* dialled = ours.find(member);
  if (dialled == nullptr || !is_related(ours, peer) ||
      !has_replaced_member(members, *dialled, peer)) {
    return std::nullopt;
  }
  return fmt::format(
      "{0} belongs to {1}, which was created from {2}, or from a common ancestor, by "
      "--force-new-cell or `lockctl snapshot restore`. So {2} has ended, and this directory must "
      "never serve again: two cells would grant the same locks. If the new cell is a mistake, stop "
      "it, and give this directory to `lockctl snapshot restore`. To add this node to the new "
      "cell, start it with --join, a new id and an empty data directory",
      node_text(peer.node, peer.address), cell_text(peer.cell), cell_text(ours.cell));
}

}  // namespace holdfast::paxos
