#include "lockcore/paxos/catch_up/mending.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

namespace {

constexpr int64_t kAskHeartbeats = 4;  // the time allowed for a FetchReply

// The connected peer with the next id above `after`, wrapping around. nullptr: none is connected.
const Peer* next_connected(const Membership& members, base::NodeId after) {
  const Peer* first = nullptr;
  const Peer* next = nullptr;
  for (const Peer& peer : members.peers()) {
    if (!peer.connected) continue;
    if (first == nullptr || peer.id < first->id) first = &peer;
    if (peer.id > after && (next == nullptr || peer.id < next->id)) next = &peer;
  }
  return next != nullptr ? next : first;
}

}  // namespace

Mending::Mending(const Options& options, const base::RecoveredLog& recovered, const Log& log,
                 Effects& fx)
    : heartbeat_(options.heartbeat) {
  if (!recovered.damaged.empty() && !HF_MUTANT(damaged_row_forgotten)) {
    HF_ASSERT(recovered.damaged.front() > log.applied());
    rows_upto_ = recovered.damaged.back();
  }
  if (!is_active(log)) return;
  is_end_logged_ = false;
  fx.error(
      fmt::format("{}: this node doesn't vote (it neither promises nor accepts) until the other "
                  "nodes have sent it what was chosen, through slot {}",
                  recovered.damage, upto(log).value));
}

base::Slot Mending::upto(const Log& log) const {
  return std::max(rows_upto_, log.gap_upto());
}

StateHealth Mending::health(const Log& log) const {
  if (is_active(log)) return StateHealth::kLost;
  return is_state_damaged_ ? StateHealth::kDamaged : StateHealth::kWhole;
}

// Counter-example to promising without the corrupt row: A and B chose x at slot 5, and A's row is
// corrupt. Candidate C finds no value in its own log or A's promise, and a no-op replaces x.
bool Mending::may_promise(const Prepare& message, const Log& log) const {
  return !is_active(log) || (message.of_pair && !has_gap(log));
}

bool Mending::may_accept(const Membership& members, const Log& log) const {
  if (!is_active(log)) return true;
  return members.electorate().voters() == 2 && members.self_votes() && !has_gap(log) &&
         !HF_MUTANT(pair_waits_for_ever);
}

bool Mending::lacks_values(const Log& log) const {
  return is_active(log) && log.chosen_upto() < upto(log);
}

// The node asks its peers for the lost slots in rotation. It doesn't wait to hear from a leader,
// because without this node's vote the cell may be unable to elect one.
std::optional<base::NodeId> Mending::on_tick(const Membership& members, const Log& log,
                                             bool is_catching_up, base::Instant now) {
  if (!lacks_values(log) || now < ask_at_) return std::nullopt;
  ask_at_ = now + heartbeat_ * kAskHeartbeats;
  const Peer* peer = next_connected(members, last_asked_);
  if (is_catching_up || peer == nullptr) return std::nullopt;
  last_asked_ = peer->id;
  return peer->id;
}

// Deliberately does nothing, except as a planted bug. A slot stays in doubt even if the peer has no
// chosen value for it, because a value may have been chosen without that peer.
void Mending::on_fetch_reply(const FetchReply& message) {
  if (HF_MUTANT(mended_by_a_node_without_it) && message.chosen_upto < message.from) rows_upto_ = {};
}

void Mending::finish_turn(const Log& log, Effects& fx) {
  if (is_end_logged_ || is_active(log)) return;
  is_end_logged_ = true;
  fx.warn(
      fmt::format("this node is mended: what was chosen through slot {} was copied from the other "
                  "nodes, and it votes again",
                  upto(log).value));
}

base::Instant Mending::next_tick(const Log& log) const {
  return lacks_values(log) ? ask_at_ : base::kNever;
}

void Mending::on_old_row_damaged(base::Slot slot, const Log& log, Effects& fx) {
  // A corrupt row above durable_upto() was found at startup, and is already being repaired.
  if (slot > log.durable_upto() || slot < log.first_retained()) return;
  trim_through_ = std::max(trim_through_, slot);
  fx.warn(fmt::format(
      "dropping the log up to the corrupt entry at slot {}: those changes are already in state.db",
      slot.value));
}

// A corrupt row can be trimmed once state.db holds its effect. Only a lagging node could still need
// the row, and that node can use another peer or a snapshot.
base::Slot Mending::take_trim_point(const Log& log) {
  if (!trim_through_ || log.recorded() < trim_through_) return {};
  return std::exchange(trim_through_, {}).next();
}

bool Mending::may_discard_state(const Membership& members) {
  size_t voting = 0;
  bool has_source = false;
  for (const Peer& peer : members.peers()) {
    if (!peer.connected || !peer.state_health) continue;
    has_source |= peer.state_health == StateHealth::kWhole;
    if (!members.is_voter(peer.id)) continue;
    const bool goes_first = peer.state_health == StateHealth::kDamaged && peer.id < members.self();
    if (goes_first && !HF_MUTANT(records_given_up_together)) return false;
    voting += peer.state_health != StateHealth::kLost || HF_MUTANT(lost_record_counts);
  }
  return has_source && voting >= members.electorate().quorum();
}

}  // namespace holdfast::paxos
