#include "lockcore/paxos/handlers/election.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "lockcore/base/ballot_text.h"
#include "lockcore/base/mutant.h"
#include "lockcore/paxos/well_formed.h"

namespace holdfast::paxos::election {

namespace {

// A node doesn't run for leader while it can't write its own promise, because its disk is stalled
// or it is repairing corrupt data (P11). It must also know the voters for the next slot (P9).
bool can_run(const ReplicaState& s) {
  return !s.disk_stalled() && !s.mends() && s.members.is_current(s.log);
}

bool can_start_from_handover(const ReplicaState& s) {
  return s.roles.has_permit(s.now) && !s.roles.has_own_ballot() && s.members.self_votes() &&
         can_run(s) && !s.clocks.stands_back(s.now);
}

// The round-trip time to the nearest quorum. Zero: unknown.
//
// Round trips are measured by the ClockQuery that each peer gets once per election timeout. A peer
// that has stopped responding, such as a paused leader, is left out, because its last round trip
// may date from before the network became slow.
base::Duration quorum_round_trip(const ReplicaState& s) {
  std::vector<base::Duration> trips{base::Duration{}};  // this node's own
  for (const Peer& peer : s.members.peers()) {
    const bool is_known = peer.connected && peer.echoed != base::Instant{};
    const bool responds =
        s.now - peer.replied_at < s.options.election * 2 || HF_MUTANT(silent_voter_seems_near);
    if (is_known && responds && s.members.is_voter(peer.id)) {
      trips.push_back(peer.replied_at - peer.echoed);
    }
  }
  std::ranges::sort(trips);
  return trips[std::min(trips.size(), s.members.electorate().quorum()) - 1];
}

void run_if_supported(ReplicaState& s, Effects& fx) {
  if (!s.roles.has_support()) return;
  if (s.roles.is_dormant()) return s.roles.resume(s.now, fx);
  // P9: if a Reconfigure has yet to be applied, the node probes again after applying it.
  if (s.members.is_current(s.log)) s.roles.become_candidate(s.now, fx);
}

void send_probes(const ReplicaState& s, Effects& fx) {
  for (const Peer& peer : s.members.peers()) {
    if (peer.connected && s.members.is_voter(peer.id)) {
      fx.send(peer.id, Probe{s.roles.own_ballot()});
    }
  }
}

void probe(ReplicaState& s, Effects& fx) {
  s.roles.become_probing(s.now);
  send_probes(s, fx);
  run_if_supported(s, fx);  // a single voter needs no answer
  if (HF_MUTANT(no_probe)) s.roles.become_candidate(s.now, fx);
}

void on_timeout(ReplicaState& s, Effects& fx) {
  if (!s.members.self_votes()) return s.roles.forget_leader(s.now);
  if (s.roles.is_dormant()) {
    if (s.now >= s.roles.dormant_until()) return s.roles.step_down("", s.now, fx);
    // P14: a dormant leader sends probes instead of heartbeats. If it can send but not receive, its
    // heartbeats would keep the other nodes from replacing it.
    send_probes(s, fx);
    return s.timer.set_deadline(s.now + s.options.heartbeat);
  }
  if (const Phase1* phase1 = s.roles.candidate()) {
    // The candidate's disk is still writing its ballot. Don't time out, because writing a new
    // ballot would take just as long.
    if (!phase1->has_sent_prepares() && !HF_MUTANT(slow_ballot_given_up)) {
      return s.timer.set_deadline(s.now + s.options.election);
    }
    // Before giving up, extend the timeout if the network is slow. This is done now, not when the
    // ballot starts, because the round trips known then could be outdated. By now each voter that
    // supported the probe has also replied to a ClockQuery that was sent after the probe.
    s.timer.allow_for(quorum_round_trip(s));
    if (s.now < s.timer.deadline()) return;
    s.timer.on_ballot_timed_out();
    s.roles.step_down("", s.now, fx);
  }
  if (!can_run(s)) return s.timer.set_deadline(s.now + s.options.heartbeat);
  // L6: this node's clock might expire leases early, so it lets the other nodes lead.
  if (s.clocks.stands_back(s.now)) {
    s.roles.step_down("", s.now, fx);  // it may be probing
    return s.roles.forget_leader(s.now);
  }
  if (s.youth.should_yield(s.members, s.now) && s.timer.wait_for_others(s.now)) return;
  probe(s, fx);
}

// Becomes the leader if a quorum has promised, and this node has every slot they know to be chosen.
void try_to_lead(ReplicaState& s, Phase1& phase1, Effects& fx) {
  if (!phase1.is_ballot_durable(s.gate)) return;
  const std::optional<Phase1::Answer> furthest = phase1.furthest_of_quorum(s.members);
  if (!furthest) return;
  const base::Slot chosen_upto = s.log.chosen_upto();
  if (furthest->chosen_upto > chosen_upto && !HF_MUTANT(chosen_not_fetched)) {
    // P3: a promise omits the slots that its sender knows to be chosen, so fetch them.
    if (furthest->first_retained <= chosen_upto.next()) {
      s.timer.on_candidate_lags(s.now);
      return s.catch_up.fetch_from(furthest->from, furthest->chosen_upto);
    }
    // P6: the voter has trimmed the missing slots. They are chosen, so this node can't lead yet.
    s.snapshot_receiver.request(*s.members.find(furthest->from), s.members, chosen_upto, s.now, fx);
    return s.roles.step_down("", s.now, fx);
  }
  // P9: a fetched Reconfigure ends this ballot when it is applied.
  if (!s.members.is_current(s.log)) return;
  s.roles.become_leader(phase1.take_values(chosen_upto), s.now, fx);
}

}  // namespace

void on_probe(ReplicaState& s, const Peer& from, const Probe& message, Effects& fx) {
  if (!is_ballot_of(from.id, message.ballot)) return;
  // P7: say no while this node hears a leader, or is itself a leader or a candidate. A leader or
  // candidate without a quorum soon gives up, so it can't block elections for long.
  const bool has_leader = s.roles.has_own_ballot() || s.timer.hears_leader(s.now);
  // Say no if the promise would never come, because the disk is dead or data needs repair (P11).
  const bool can_promise = !s.gate.is_dead(s.now) && s.mending.may_accept(s.members, s.log);
  // P14: say no to let a dormant leader resume, if this node is that leader, or if its disk hangs.
  // Resuming needs no disk write, whereas an election would wait for this node's disk.
  const bool awaits_leader =
      s.roles.declines_probe(s.now) || (s.gate.hangs(s.now) && s.roles.may_leader_resume(s.now));
  const bool yes = (!has_leader && !awaits_leader && can_promise) || HF_MUTANT(probe_always_yes);
  fx.send(from.id, ProbeReply{message.ballot, yes, s.roles.promise_shown_to(message.ballot)});
}

void on_probe_reply(ReplicaState& s, const Peer& from, const ProbeReply& message, Effects& fx) {
  if (message.promised.round >= kMaxCounter) return;
  s.acceptor.note_ballot(message.promised);
  if (!s.roles.is(Role::kProbing) || message.ballot != s.roles.own_ballot()) return;
  if (s.roles.is_dormant()) {
    if (message.promised > message.ballot) return s.roles.step_down("", s.now, fx);
  } else if (!message.yes) {
    return;
  }
  const std::optional<size_t> voter = s.members.electorate().index_of(from.id);
  if (!voter) return;
  s.roles.add_supporter(*voter);
  run_if_supported(s, fx);
}

void on_promise(ReplicaState& s, Peer& from, const Promise& message, Effects& fx) {
  Phase1* phase1 = s.roles.candidate();
  if (phase1 == nullptr || message.ballot != s.roles.own_ballot()) return;
  if (!Phase1::is_plausible(message) || !s.members.is_voter(from.id)) return;
  from.mark.promised = std::max(from.mark.promised, message.ballot);
  if (!phase1->on_promise(from.id, message)) return;
  s.timer.postpone_to(s.now + s.timer.patience());
  for (const base::Entry& entry : message.entries) s.acceptor.note_ballot(entry.ballot);
  if (message.next) return phase1->ask(from.id, s.members, s.now, fx);
  try_to_lead(s, *phase1, fx);
}

void on_promise_pending(ReplicaState& s, const Peer& from, const base::Ballot& ballot) {
  if (ballot != s.roles.own_ballot() || !s.roles.candidate()->on_pending(from.id, s.now)) return;
  s.timer.postpone_to(s.now + s.timer.patience());
}

void on_reject(ReplicaState& s, const Reject& message, Effects& fx) {
  if (message.promised.round >= kMaxCounter) return;
  s.acceptor.note_ballot(message.promised);
  const base::Ballot& own = s.roles.own_ballot();
  if (s.roles.has_own_ballot() && message.ballot == own && message.promised > own) {
    s.roles.yield_to(
        message.promised,
        "another node promised the higher ballot " + base::ballot_text(message.promised), s.now,
        fx);
    s.timer.on_outbid();
  }
}

void start_from_handover(ReplicaState& s, Effects& fx) {
  if (!can_start_from_handover(s)) return;
  s.roles.use_permit();
  s.roles.become_candidate(s.now, fx);
}

void on_caught_up(ReplicaState& s, Effects& fx) {
  Phase1* phase1 = s.roles.candidate();
  if (phase1 == nullptr) return;
  s.timer.postpone_to(s.now + s.timer.patience());  // the candidate is making progress
  try_to_lead(s, *phase1, fx);
}

void on_written(ReplicaState& s, Effects& fx) {
  Phase1* phase1 = s.roles.candidate();
  if (phase1 == nullptr || phase1->has_sent_prepares()) return;
  if (!phase1->is_ballot_durable(s.gate)) return;
  s.timer.on_ballot_durable(s.now);
  s.youth.on_election();
  phase1->send_prepares(s.members, s.now, fx);
  try_to_lead(s, *phase1, fx);  // a single voter's own promise is a quorum
}

void on_tick(ReplicaState& s, Effects& fx) {
  if (s.roles.is(Role::kLeader)) return;
  start_from_handover(s, fx);
  if (s.roles.is(Role::kCandidate) && s.timer.should_make_way(s.now)) {
    s.roles.step_down("", s.now, fx);
    s.timer.make_way(s.now);
  }
  if (s.now >= s.timer.deadline()) return on_timeout(s, fx);
  if (Phase1* phase1 = s.roles.candidate()) phase1->on_tick(s.members, s.now, fx);
}

base::Instant next_tick(const ReplicaState& s) {
  if (s.roles.is(Role::kLeader)) return base::kNever;
  if (can_start_from_handover(s)) return s.now;
  const Phase1* phase1 = s.roles.candidate();
  return std::min(s.timer.deadline(), phase1 != nullptr ? phase1->next_tick() : base::kNever);
}

}  // namespace holdfast::paxos::election
