#include "lockcore/paxos/handlers/learning.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "lockcore/base/ballot_text.h"
#include "lockcore/paxos/handlers/election.h"
#include "lockcore/paxos/log/trim.h"
#include "lockcore/paxos/text.h"

namespace holdfast::paxos::learning {

namespace {

CatchUp::Position position(const ReplicaState& s) {
  const SnapshotReceiver& snapshot = s.snapshot_receiver;
  return {.chosen_upto = s.log.chosen_upto(),
          .durable_upto = s.log.durable_upto(),
          .window_end = s.log.window_end(),
          .is_blocked = snapshot.is_under_way() || s.log.writer_is_full(s.roles.is(Role::kLeader)),
          .snapshot_slot = snapshot.slot(),
          .snapshot_bytes = snapshot.total_bytes()};
}

// Whether this node must step down because the fetched entry was, or may have been, chosen in a
// ballot above its own. Suppose that this node proposed x for the slot in ballot 2, and others
// chose y in ballot 3. If it kept leading and reported the slot as chosen, a follower that had
// accepted x in ballot 2 would apply x (P5).
bool deposes_us(const ReplicaState& s, const base::Entry& entry) {
  if (s.roles.is_dormant()) return true;
  if (s.roles.has_own_ballot() && entry.ballot > s.roles.own_ballot()) return true;
  const Leader* leader = s.roles.leading();
  return leader != nullptr && entry.slot >= leader->proposer().next_slot();
}

// Stores the chosen entries that extend the log. Returns false if the process must exit.
bool learn(ReplicaState& s, const std::string& source, std::vector<base::Entry> entries,
           Effects& fx) {
  for (base::Entry& entry : entries) {
    const base::Slot slot = entry.slot;
    if (slot <= s.log.chosen_upto()) continue;
    if (slot != s.log.chosen_upto().next() || slot > s.log.window_end()) break;
    s.acceptor.note_ballot(entry.ballot);
    if (deposes_us(s, entry)) {
      s.roles.yield_to(entry.ballot,
                       fmt::format("the higher ballot {} has committed an entry",
                                   base::ballot_text(entry.ballot)),
                       s.now, fx);
    }
    if (s.log.learn(std::move(entry))) continue;
    s.fail(fmt::format("slot {} has a different value on this node than {} has committed: the "
                       "nodes' logs have diverged",
                       slot.value, source),
           fx);
    return false;
  }
  return true;
}

}  // namespace

void on_fetch_reply(ReplicaState& s, const Peer& from, FetchReply message, Effects& fx) {
  if (!CatchUp::is_plausible(message)) return;
  s.mending.on_fetch_reply(message);
  const base::Slot chosen_before = s.log.chosen_upto();
  auto [entries, had_upto] = s.catch_up.take_entries(message, position(s));
  if (!learn(s, node_text(from.id, from.address), std::move(entries), fx)) return;
  if (s.catch_up.finish_reply(from.id, message, had_upto, position(s))) {
    s.snapshot_receiver.request(from, s.members, s.log.chosen_upto(), s.now, fx);
  }
  if (s.log.chosen_upto() > chosen_before) election::on_caught_up(s, fx);
}

void on_snapshot_fetch(ReplicaState& s, const Peer& from, const SnapshotFetch& message,
                       Effects& fx) {
  s.snapshot_sender.on_fetch(from.id, message, s.log.first_retained(),
                             oldest_useful_snapshot(s.log, s.options), s.now, fx);
}

void on_snapshot_reply(ReplicaState& s, const Peer& from, SnapshotReply message, Effects& fx) {
  if (s.snapshot_receiver.on_reply(from.id, std::move(message), s.log.chosen_upto(), s.now, fx)) {
    s.catch_up.fetch_from(from.id, s.catch_up.target());
  }
}

bool install_snapshot(ReplicaState& s, base::SnapshotId id, const std::string& state_file) {
  SnapshotReceiver& snapshot = s.snapshot_receiver;
  if (!snapshot.on_checked(id, s.log.applied())) return false;
  snapshot.on_installing(s.log.begin_install(snapshot.slot(), state_file));
  return true;
}

void on_written(ReplicaState& s, Effects& fx) {
  SnapshotReceiver& snapshot = s.snapshot_receiver;
  if (!snapshot.install_write() || !s.gate.is_durable(snapshot.install_write())) return;
  // Any election or leadership of this node is based on the log being replaced, so step down.
  if (!s.roles.is(Role::kFollower))
    s.roles.step_down("a snapshot replaced this node's state", s.now, fx);
  s.log.finish_install(snapshot.slot());
  s.acceptor.on_snapshot_installed();
  snapshot.on_installed(fx);
}

void on_log_damaged(ReplicaState& s, base::Slot slot, Effects& fx) {
  if (!s.log.rewrite(slot)) return s.mending.on_old_row_damaged(slot, s.log, fx);
  fx.warn(fmt::format("rewriting the corrupt log entry at slot {} from memory", slot.value));
}

void on_tick(ReplicaState& s, Effects& fx) {
  if (const CatchUp::Position at = position(s); s.catch_up.has_buffered(at)) {
    if (learn(s, "another node", s.catch_up.take_buffered(at), fx)) election::on_caught_up(s, fx);
  }
  s.catch_up.on_tick(s.members, s.now, fx);
  const bool is_catching_up =
      s.catch_up.is_fetching(s.log.chosen_upto(), s.now) || s.snapshot_receiver.is_under_way();
  if (const auto source = s.mending.on_tick(s.members, s.log, is_catching_up, s.now)) {
    s.catch_up.fetch_from(*source, s.mending.upto(s.log));
  }
  s.snapshot_sender.on_tick(s.now);
  s.snapshot_receiver.on_tick(s.members, s.now, fx);
}

void finish_turn(ReplicaState& s, Effects& fx) {
  s.catch_up.finish_turn(position(s), s.now, fx);
  s.snapshot_receiver.finish_turn(s.members, s.log.chosen_upto(), s.now, fx);
  s.mending.finish_turn(s.log, fx);
}

void trim_log(ReplicaState& s) {
  if (s.snapshot_receiver.install_write()) return;
  s.log.trim_below(s.mending.take_trim_point(s.log));
  if (!s.gate.is_open()) return;  // routine trimming isn't worth a separate write
  // Keep the rows that a connected member may still fetch: those above its recorded slot, from
  // which it continues even after a restart. Until it has reported that slot, keep the whole log.
  base::Slot needed = std::min(s.log.recorded().next(), s.snapshot_sender.first_needed());
  if (s.roles.is(Role::kLeader)) {
    for (const Peer& peer : s.members.peers()) {
      if (peer.connected) needed = std::min(needed, peer.recorded.next());
    }
  }
  s.log.trim_below(first_to_retain(s.log, s.options, needed));
}

base::Instant next_tick(const ReplicaState& s) {
  const base::Instant fetch = s.catch_up.has_buffered(position(s)) ? s.now : s.catch_up.next_tick();
  return std::min({fetch, s.snapshot_sender.next_tick(), s.snapshot_receiver.next_tick(),
                   s.mending.next_tick(s.log)});
}

}  // namespace holdfast::paxos::learning
