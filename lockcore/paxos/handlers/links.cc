#include "lockcore/paxos/handlers/links.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "lockcore/base/data_lost.h"
#include "lockcore/paxos/handlers/following.h"
#include "lockcore/paxos/members/succession.h"
#include "lockcore/paxos/watch/timer_watch.h"

namespace holdfast::paxos::links {

namespace {

// Forgets what held only for the peer's previous process (see "What a node forgets at a restart" in
// docs/internals/protocol.md). `accepted` and `mark` are kept, because they describe its disk.
void on_peer_restarted(ReplicaState& s, Peer& peer) {
  peer.has_restarted = true;
  peer.chosen = peer.applied = peer.recorded = {};
  // The new process may be repairing data, so it must reply before the leader counts on its vote.
  peer.heard_at = base::kNever;
  peer.state_health.reset();
  s.clocks.on_peer_restarted(peer.id);
  s.space.forget(peer.id);
  if (Phase1* phase1 = s.roles.candidate()) phase1->on_peer_restarted(peer.id, s.log.chosen_upto());
  s.snapshot_receiver.on_peer_restarted(peer.id, s.now);
}

void warn_of_timers(const ReplicaState& s, const Hello& hello, Effects& fx) {
  const std::string trouble = timer_trouble_with(s.options, hello);
  if (trouble.empty()) return;
  fx.warn("timers don't fit: " + trouble + ". Give all nodes the same --heartbeat and --election");
}

// Messages on the old link may have been lost, so each role resends its outstanding request.
void on_peer_admitted(ReplicaState& s, const Peer& peer, Effects& fx) {
  const base::NodeId id = peer.id;  // copied, because bootstrapping may rebuild the peer list
  s.founding.on_peer_admitted(peer, s.now, fx);
  if (s.roles.is(Role::kProbing)) {
    fx.send(id, Probe{s.roles.own_ballot()});
  } else if (Phase1* phase1 = s.roles.candidate()) {
    if (phase1->has_sent_prepares()) phase1->ask(id, s.members, s.now, fx);
  } else if (Leader* leader = s.roles.leading()) {
    leader->on_peer_admitted(id, s.now, fx);
  }
}

std::vector<base::NodeId> heard_voters(const ReplicaState& s) {
  std::vector<base::NodeId> heard{s.members.self()};
  for (const Peer& peer : s.members.peers()) {
    const bool is_heard =
        peer.connected && s.now - peer.replied_at < s.options.election * kHeardElections;
    if (is_heard && s.members.is_voter(peer.id) && peer.state_health != StateHealth::kLost) {
      heard.push_back(peer.id);
    }
  }
  return heard;
}

}  // namespace

std::optional<Refusal> on_hello(ReplicaState& s, const Hello& hello, Effects& fx) {
  const Peer* before = s.members.find(hello.node);
  const bool was_known = before != nullptr && before->hello;
  const bool has_restarted = was_known && before->hello->process_nonce != hello.process_nonce;
  Admission::Verdict verdict =
      s.admission.on_hello(hello, s.log.recorded(), s.roles.is(Role::kLeader), fx);
  if (verdict.refusal) {
    if (verdict.is_fatal) s.fail(base::data_lost(verdict.refusal->reason), fx);
    return std::move(verdict.refusal);
  }
  Peer& peer = *s.members.find(hello.node);
  if (has_restarted) on_peer_restarted(s, peer);
  if (has_restarted || !was_known) warn_of_timers(s, hello, fx);
  on_peer_admitted(s, peer, fx);
  return std::nullopt;
}

void on_cell_ahead(ReplicaState& s, base::NodeId member, const Hello& hello, Effects& fx) {
  if (!s.is_founded()) return;
  if (const auto reason = check_succession(s.members, member, hello)) {
    s.admission.ban_directory(*reason, s.now, fx);
    s.fail(*reason, fx);
    fx.fatal_event = "cell_superseded";
  }
}

void on_peer_lost(ReplicaState& s, Peer& peer, Effects& fx) {
  peer.connected = false;
  s.catch_up.on_peer_lost(peer.id);
  s.fetch_server.on_peer_lost(peer.id);
  if (Leader* leader = s.roles.leading()) leader->on_peer_lost(peer.id, s.now, fx);
  s.roles.on_peer_lost(peer.id, s.now);
}

void on_receiving(ReplicaState& s, Peer& from, Effects& fx) {
  const base::Instant until = s.now + slow_link_patience(s.options);
  s.catch_up.on_slow_link(from.id, until);
  s.snapshot_receiver.on_slow_link(from.id, until);
  if (const Leader* leader = s.roles.leading()) {
    if (leader->on_slow_link(from, s.now)) s.timer.on_slow_link(until);
  } else if (s.roles.is(Role::kCandidate) && s.members.is_voter(from.id)) {
    s.timer.on_slow_link(until);
    s.timer.set_deadline(std::max(until, s.now + s.timer.patience()));
  } else {
    following::on_receiving(s, from, until, fx);
  }
}

void on_clock_query(const ReplicaState& s, const Peer& from, const ClockQuery& message,
                    Effects& fx) {
  fx.send(from.id, ClockReply{message.sent, s.now, s.mending.health(s.log), s.log.chosen_upto(),
                              s.wall_clocks.own_ms(s.now), s.space.is_short(), heard_voters(s)});
}

void on_clock_reply(ReplicaState& s, Peer& from, const ClockReply& message) {
  // Ignore a query time in the future. This node sent that query before a reboot reset its clock.
  if (message.asked <= s.now) from.echoed = std::max(from.echoed, message.asked);
  from.replied_at = s.now;
  from.hears = message.hears;
  // Use the disk state even from a reply that arrives after the next query was sent. If a round
  // trip exceeds the election timeout, all replies do.
  if (message.asked == from.echoed) s.space.on_reply(from.id, message.is_short, message.asked);
  // A node without a leader fetches from any peer that is ahead, because there may never be a
  // leader otherwise. For example, a learner is promoted, and the only other voter is removed. The
  // new voter crashes before it has recorded either change. It restarts believing that it is a
  // learner, and no other node can lead.
  if (!s.roles.leader()) {
    s.catch_up.on_chosen_elsewhere(from.id, message.chosen_upto, s.log.chosen_upto(), s.now);
  }
  if (!s.clocks.on_reply(from.id, message, s.now)) return;
  from.state_health = message.record;
  s.wall_clocks.on_reply(from.id, message, s.now);
}

void on_tick(ReplicaState& s, Effects& fx) {
  if (s.now >= s.clocks.next_round()) {
    s.clocks.run_round(s.members, s.now, fx);
    s.wall_clocks.report(s.members, fx);
  }
  if (s.roles.leader()) s.clocks.on_leader_known(s.now);
}

}  // namespace holdfast::paxos::links
