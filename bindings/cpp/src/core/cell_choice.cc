#include "bindings/cpp/src/core/cell_choice.h"

#include <algorithm>

#include "lockcore/base/kinship.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

namespace {

// S5: whether `cell` was created from the data of `old`, and has a leader.
bool descends_from(const ShownCell& cell, const ShownCell& old) {
  return base::are_kin(base::CellId{cell.id}, base::CellId{old.id}) && cell.has_leader &&
         cell.revision > old.revision;
}

// A successor descends from `old`, and also has a member at one of the old members' addresses. That
// excludes a test restore at other addresses.
bool is_heir(const ShownCell& cell, const ShownCell& old) {
  const auto took_place = [&old](const Member& member) { return old.lists(member.address); };
  return descends_from(cell, old) && std::ranges::any_of(cell.members, took_place);
}

bool lists_all(const ShownCell& cell, const ShownCell& old) {
  return std::ranges::all_of(old.members,
                             [&cell](const Member& it) { return cell.lists(it.address); });
}

// Whether a node of the client's current cell, reachable or not, prevents a switch to `cell`. The
// current cell may be restarting, paused or partitioned with its locks intact, so a refused
// connection proves nothing. `may_disagree`: the node is a configured endpoint and isn't outvoted.
bool keeps_client(const CellChoice& choice, const ShownCell& cell, bool may_disagree) {
  if (choice.has_leases) return true;
  return !lists_all(cell, choice.own) && (may_disagree || !descends_from(cell, choice.own));
}

// A cell that has changed its members, or was created from another cell's data (S5), may have left
// dead machines among the endpoints. A newly bootstrapped cell has no former members.
bool may_be_former_member(const Endpoint& node, const ShownCell& cell) {
  constexpr uint64_t kLeastRevisionOfHeir = uint64_t{1} << 40;
  const bool is_alive = node.failures.was_mute || node.patience().is_accepted();
  return !is_alive && (cell.config_version > 1 || cell.revision >= kLeastRevisionOfHeir);
}

std::string shown_text(const Endpoint& node) {
  return "cell " + cell_text(node.cell().id) + " at " + node.address;
}

const Endpoint* find_rival(const CellChoice& choice, const ShownCell& cell, bool has_most) {
  for (size_t i = 0; i < choice.nodes.size(); ++i) {
    const Endpoint& node = choice.nodes[i];
    if (!node.is_identified() || node.cell().id == 0 || node.cell().id == cell.id) continue;
    const bool matters = i < choice.given || (node.cell().id == choice.own.id &&
                                              keeps_client(choice, cell, /*may_disagree=*/false));
    // Ignore a leaderless node of the predecessor. is_heir() misses it if its member list is stale.
    const bool is_left_over =
        has_most && !node.cell().has_leader && descends_from(cell, node.cell());
    if (matters && !is_left_over && !is_heir(cell, node.cell())) return &node;
  }
  return nullptr;
}

}  // namespace

std::string cell_text(uint64_t cell) {
  std::string text(16, '0');
  for (size_t i = 16; i-- > 0; cell >>= 4) text[i] = "0123456789abcdef"[cell & 15];
  return text;
}

CellChoice::Verdict CellChoice::judge(const Endpoint& candidate, base::Instant now) const {
  const ShownCell& cell = candidate.cell();
  if (cell.id == 0 || cell.id == own.id || is_heir(cell, own)) return {};
  if (own.id != 0 && HF_MUTANT(moves_to_stray_cell)) return {};
  const auto belongs = [&cell](const Endpoint& node) {
    return node.is_identified() ? node.cell().id == cell.id : cell.lists(node.address);
  };
  const auto most_endpoints = [this](const auto& test) {
    return static_cast<size_t>(std::ranges::count_if(nodes.first(given), test)) * 2 > given;
  };
  const bool has_most = most_endpoints(belongs);
  if (const Endpoint* rival = find_rival(*this, cell, has_most)) {
    // Responses that are still pending may show that the rival is only a remnant of a predecessor.
    const auto may_belong = [&](const Endpoint& node) {
      return belongs(node) || (!node.is_identified() && !node.failures.is_absent);
    };
    const bool is_certain = find_rival(*this, cell, most_endpoints(may_belong)) != nullptr;
    return {
        "the endpoints show two cells, which would grant the same locks: " + shown_text(candidate) +
            ", and " + shown_text(*rival) + "; stop the wrong one, or remove it from the endpoints",
        /*is_conflict=*/is_certain};
  }
  if (HF_MUTANT(first_cell_is_taken)) return {};

  // If most endpoints accept connections but don't respond, they may be the majority of a paused or
  // overloaded cell that still has holders. In that case no endpoint is skipped as absent.
  const bool are_most_mute = most_endpoints(
      [](const Endpoint& node) { return node.failures.was_mute && !node.is_identified(); });
  const bool has_room = cell.members.size() >= given;
  for (size_t i = 0; i < nodes.size(); ++i) {
    const Endpoint& node = nodes[i];
    if (!node.keep || node.is_identified() || belongs(node)) continue;
    const bool may_disagree = i < given && !(has_most && has_room);
    const bool is_absent = node.failures.is_absent && now < node.failures.last_at + kAbsence;
    const bool was_own = own.id != 0 && (node.cell().id == own.id || own.lists(node.address));
    const bool seems_gone = HF_MUTANT(refusal_means_gone) && is_absent && !has_leases;
    if (was_own && keeps_client(*this, cell, may_disagree) && !seems_gone) {
      return {"this client stays in cell " + cell_text(own.id) +
              ", which may still be running at " + node.address + ", and won't switch to " +
              shown_text(candidate)};
    }
    if (!may_disagree || (is_absent && !are_most_mute)) continue;
    base::Instant until = base::kNever;
    if (has_most || has_room || may_be_former_member(node, cell)) {
      const auto distance =
          std::max(node.patience().round_trip(), candidate.patience().round_trip());
      const base::Duration wait = (has_most ? kHearMinority : kHearAlias) + distance * 2;
      until = std::max(node.patience().heard_at(), seeking_since) +
              std::min(wait, call_timeout / kHearingParts);
    }
    if (until <= now) continue;
    return {shown_text(candidate) + " is not used yet, because the endpoint " + node.address +
                " is not one of its members and may belong to another cell; if "
                "that machine is gone, remove it from the endpoints",
            /*is_conflict=*/false, until};
  }
  return {};
}

}  // namespace holdfast::client
