#include "lockcore/paxos/election.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/mutant.h"
#include "lockcore/paxos/acceptor.h"
#include "lockcore/paxos/catch_up.h"
#include "lockcore/paxos/clock_watch.h"
#include "lockcore/paxos/confirm.h"
#include "lockcore/paxos/mending.h"
#include "lockcore/paxos/proposer.h"
#include "lockcore/paxos/slow_link.h"
#include "lockcore/paxos/snapshot.h"

namespace holdfast::paxos::election {

namespace {

// No acceptor takes slots further than kMaxUnappliedSlots above what it applied; after a restart it
// may know of less than it had applied. What is far beyond is no row of a working node.
constexpr uint64_t kMaxSlotsAhead = 64 * base::kMaxUnappliedSlots;

// Soon, but not all at the same moment: after the leader's link closed.
base::Duration short_wait(ReplicaState& s) {
  const auto low = static_cast<uint64_t>(s.options.election.ns / 50);
  const auto high = static_cast<uint64_t>(s.options.election.ns / 5);
  return {static_cast<int64_t>(s.random.between(low, high))};
}

bool hears_leader(const ReplicaState& s, base::Instant now) {
  return s.election.heard_from &&
         now < std::max(s.election.heard_at + s.options.election, s.election.slow_until);
}

// P1: a ballot above every one seen, durable before it is used, and never used again: after a
// restart the promise found in log.db is at least this high.
void start_phase1(ReplicaState& s, base::Instant now, Effects& fx) {
  const uint64_t step = HF_MUTANT(ballot_used_again) ? 0 : 1;
  const base::Ballot ballot{s.election.highest_round + step, s.self};
  s.role = Role::kCandidate;
  s.ballot = ballot;
  s.leader = {};
  s.leader_ballot = {};
  acceptor::raise_promise(s, ballot);
  s.phase1 = {};
  s.phase1.from = s.chosen_upto.next();
  if (HF_MUTANT(phase1_asks_too_far)) s.phase1.from = s.phase1.from.next();
  s.phase1.own_promise = s.gate.last();
  s.election.deadline = now + s.options.election;
  s.tell(Notice::Level::kInfo, "asks to lead in " + ballot_text(ballot), fx);
}

void try_phase1(ReplicaState& s, base::Instant now, Effects& fx) {
  // P9: else it is asked for once the change is applied.
  if (s.electorate.is_quorum(s.election.yes) && s.config_is_current()) start_phase1(s, now, fx);
}

bool has_leave(const ReplicaState& s) {
  return s.election.has_leave(s.promised, s.now) && s.role == Role::kFollower && s.is_voter() &&
         s.config_is_current() && !s.mends() && !s.disk_stalled(s.now) &&
         !clock_watch::stands_back(s, s.now);
}

void probe(ReplicaState& s, base::Instant now, Effects& fx) {
  s.role = Role::kProbing;
  s.leader = {};
  s.leader_ballot = {};
  s.election.heard_from = {};
  s.ballot = {s.election.highest_round + 1, s.self};
  s.election.yes.clear();
  s.election.yes.add(*s.electorate.index_of(s.self));
  // Asking is cheap, and a "no" may only mean that the other's patience ends a little later.
  const uint32_t doublings = std::min<uint32_t>(s.election.attempts++, 3);
  s.election.deadline = now + short_wait(s) * (int64_t{1} << doublings) + s.options.heartbeat;
  for (const Peer& peer : s.peers) {
    if (peer.connected && s.electorate.is_voter(peer.id)) s.send(peer.id, Probe{s.ballot}, fx);
  }
  try_phase1(s, now, fx);  // a single voter needs nobody's word
  if (HF_MUTANT(no_probe)) start_phase1(s, now, fx);
}

Phase1::Answer* find_answer(Phase1& phase1, base::NodeId from) {
  for (Phase1::Answer& answer : phase1.answers) {
    if (answer.from == from) return &answer;
  }
  return nullptr;
}

void ask_for_promise(ReplicaState& s, base::NodeId node, Effects& fx) {
  const Phase1::Answer* answer = find_answer(s.phase1, node);
  const base::Slot from = answer != nullptr ? answer->next : s.phase1.from;
  if (!from || !s.electorate.is_voter(node)) return;
  Phase1::Question& question = s.phase1.questions[node];
  question.part = Awaited(s.now + s.options.heartbeat * 2);
  const bool of_pair = s.electorate.voters() == 2 || HF_MUTANT(any_cell_is_a_pair);
  s.send(node, Prepare{s.ballot, from, question.max_bytes, of_pair}, fx);
}

void send_prepares(ReplicaState& s, base::Instant now, Effects& fx) {
  s.phase1.asked = true;
  s.phase1.remind_at = now + s.options.heartbeat * 2;
  s.election.deadline = now + s.options.election;
  for (const Peer& peer : s.peers) {
    if (peer.connected) ask_for_promise(s, peer.id, fx);
  }
}

// Asks again for the parts that were lost. A voter that has nothing more to send, or whose part
// takes long, must not lose patience and begin another ballot meanwhile.
void pursue_promises(ReplicaState& s, base::Instant now, Effects& fx) {
  for (auto& [node, question] : s.phase1.questions) {
    if (slow_link::is_lost(s, question.part, node, fx)) ask_for_promise(s, node, fx);
  }
  if (now < s.phase1.remind_at) return;
  s.phase1.remind_at = now + s.options.heartbeat * 2;
  for (const Peer& peer : s.peers) {
    if (peer.connected && s.electorate.is_voter(peer.id)) {
      s.send(peer.id, Prepare{s.ballot, kNoSlots}, fx);
    }
  }
}

bool plausible(const Promise& message) {
  if (message.chosen_upto.value >= kMaxCounter) return false;
  const base::Slot furthest{message.chosen_upto.value + kMaxSlotsAhead};
  if (message.next && (message.next <= message.from || message.next > furthest)) return false;
  return std::ranges::all_of(message.entries, [furthest](const base::Entry& entry) {
    return well_formed(entry) && entry.slot <= furthest;
  });
}

// True: this is the part that was to come next. Each was made after the one before it had come, and
// the answerer accepts nothing in a lower ballot any more. So a row that none of them reported is
// one that the answerer had learnt to be chosen, and the greatest chosen_upto covers it.
//
// Counter-example to the last part's: B knows slot 5 chosen, and its first part doesn't report it.
// B restarts, and knows of less (docs/protocol.md). Its last part begins at slot 9 and says "chosen
// through 3". Nobody else has slot 5 here, and a no-op is chosen in place of what B had applied.
bool note_part(Phase1& phase1, base::NodeId from, const Promise& message) {
  Phase1::Answer* answer = find_answer(phase1, from);
  if (message.from != (answer != nullptr ? answer->next : phase1.from)) return false;
  if (answer == nullptr) answer = &phase1.answers.emplace_back();
  const base::Slot chosen_upto = std::max(answer->chosen_upto, message.chosen_upto);
  *answer = {from, message.next, chosen_upto, message.first_retained};
  if (HF_MUTANT(promise_of_two_processes)) answer->chosen_upto = message.chosen_upto;
  if (HF_MUTANT(promise_counts_in_part)) answer->next = {};
  uint64_t& max_bytes = phase1.questions[from].max_bytes;
  max_bytes = std::min<uint64_t>(max_bytes * 4, base::kMaxFetchBytes);
  if (!answer->next) phase1.questions.erase(from);
  return true;
}

// A learner has nothing to ask, and who stands back mustn't; but it names nobody as leader of whom
// it hears nothing.
void forget_leader(ReplicaState& s, base::Instant now) {
  s.leader = {};
  s.leader_ballot = {};
  s.election.heard_from = {};
  s.election.deadline = now + s.options.election;
}

void ask_to_lead(ReplicaState& s, base::Instant now, Effects& fx) {
  // A node whose disk stalls could not keep a promise: it doesn't ask for others'. Nor does one
  // that may give none of its own (P11). And who votes about the next slot must be known (P9).
  if (s.disk_stalled(now) || s.mends() || !s.config_is_current()) {
    s.election.deadline = now + s.options.heartbeat;
    return;
  }
  // By its clock leases might end early. Others lead, or, in time, it does all the same.
  if (clock_watch::stands_back(s, now)) {
    step_down(s, "", now, fx);  // it may be probing
    return forget_leader(s, now);
  }
  probe(s, now, fx);
}

}  // namespace

void start(ReplicaState& s, bool soon, base::Instant now) {
  HF_ASSERT(s.founding == base::FoundingState::kFounded);
  s.role = Role::kFollower;
  clock_watch::start(s, now);
  s.election.deadline = now + (soon ? short_wait(s) : s.options.election + s.election_jitter());
  // Nobody else can be leading.
  if (s.electorate.voters() == 1 && s.is_voter()) s.election.deadline = now;
}

void take_leave(ReplicaState& s, base::Instant now, Effects& fx) {
  if (!has_leave(s)) return;
  s.election.leave = {};
  start_phase1(s, now, fx);
}

void heard(ReplicaState& s, base::NodeId from, base::Instant now) {
  if (s.election.heard_from != from) {
    s.election.attempts = 0;
    s.election.slow_until = {};
  }
  s.election.heard_from = from;
  s.election.heard_at = now;
  s.election.deadline =
      std::max(now + s.options.election, s.election.slow_until) + s.election_jitter();
}

void follow(ReplicaState& s, base::NodeId from, const base::Ballot& ballot, base::Instant now,
            Effects& fx) {
  HF_ASSERT(ballot >= s.promised);
  // A late word of an older leader is answered, but not followed.
  if (ballot < s.leader_ballot) return;
  if (from != s.leader || ballot != s.leader_ballot) {
    step_down(s, "heard " + ballot_text(ballot), now, fx);
    s.leader = from;
    s.leader_ballot = ballot;
  }
  s.election.followed_at = now;
  heard(s, from, now);
}

base::Instant followed_at(const ReplicaState& s) {
  // A leader knew all that was chosen when a quorum last followed it, once it had applied that.
  const bool is_active =
      s.role == Role::kLeader && s.lead.announced && s.applied >= s.lead.announced;
  if (!is_active) return s.election.followed_at;
  return s.electorate.voters() == 1 ? s.now : s.lead.confirmed_at;  // a single voter follows itself
}

void step_down(ReplicaState& s, const std::string& why, base::Instant now, Effects& fx) {
  HF_ASSERT(s.role != Role::kFounding);
  if (s.role == Role::kLeader) {
    s.tell(Notice::Level::kWarning, "leads no more in " + ballot_text(s.ballot) + ": " + why, fx);
    s.election.followed_at = followed_at(s);
  }
  if (s.role != Role::kFollower) {
    s.role = Role::kFollower;
    s.ballot = {};
    s.phase1 = {};
    s.lead = {};  // P1: the ballot is never resumed; what is queued in it is not sent
    s.election.heard_from = {};
    s.election.deadline = now + s.options.election + s.election_jitter();
  }
  s.leader = {};
  s.leader_ballot = {};
}

void on_probe(ReplicaState& s, Peer& from, const Probe& message, base::Instant now, Effects& fx) {
  if (!well_formed(message.ballot) || message.ballot.node != from.id) return;
  // P7. A leader that lost its quorum's word steps down within the election timeout, and a
  // candidate to which no promise comes gives up within it: until then both count as working.
  const bool busy = s.role == Role::kLeader || s.role == Role::kCandidate;
  // A promise would wait for the disk as well, or for what mends it (P11): whoever counted on it
  // would wait in vain.
  const bool may_vote = !s.mends() || mending::votes_in_pair(s);
  const bool yes = HF_MUTANT(probe_always_yes) ||
                   (!busy && !hears_leader(s, now) && !s.disk_stalled(now) && may_vote);
  s.send(from.id, ProbeReply{message.ballot, yes, s.promised}, fx);
}

void on_probe_reply(ReplicaState& s, Peer& from, const ProbeReply& message, base::Instant now,
                    Effects& fx) {
  if (message.promised.round >= kMaxCounter) return;
  s.saw_round(message.promised);
  if (s.role != Role::kProbing || message.ballot != s.ballot || !message.yes) return;
  const std::optional<size_t> voter = s.electorate.index_of(from.id);
  if (!voter) return;
  s.election.yes.add(*voter);
  try_phase1(s, now, fx);
}

void on_promise(ReplicaState& s, Peer& from, Promise message, base::Instant now, Effects& fx) {
  if (s.role != Role::kCandidate || message.ballot != s.ballot || !plausible(message)) return;
  if (!s.electorate.is_voter(from.id)) return;
  from.mark.promised = std::max(from.mark.promised, message.ballot);
  if (!note_part(s.phase1, from.id, message)) return;
  s.election.deadline = std::max(s.election.deadline, now + s.options.election);
  // P3: per slot the value of the highest ballot. Rows of a promise that isn't complete yet may
  // stand here too: more of what was accepted never makes the choice wrong, less would.
  for (base::Entry& entry : message.entries) {
    s.saw_round(entry.ballot);
    auto [place, added] = s.phase1.best.try_emplace(entry.slot, entry);
    if (!added && (place->second.ballot < entry.ballot) != HF_MUTANT(lowest_ballot_wins)) {
      place->second = std::move(entry);
    }
  }
  if (!message.next) return try_to_lead(s, now, fx);
  ask_for_promise(s, from.id, fx);
}

void try_to_lead(ReplicaState& s, base::Instant now, Effects& fx) {
  const bool may = s.gate.is_durable(s.phase1.own_promise) || HF_MUTANT(ballot_before_durable);
  if (s.role != Role::kCandidate || !may) return;
  VoterSet promised;
  promised.add(*s.electorate.index_of(s.self));
  const Phase1::Answer* furthest = nullptr;
  for (const Phase1::Answer& answer : s.phase1.answers) {
    if (answer.next) continue;
    promised.add(*s.electorate.index_of(answer.from));
    if (furthest == nullptr || furthest->chosen_upto < answer.chosen_upto) furthest = &answer;
  }
  if (!s.electorate.is_quorum(promised)) return;
  if (furthest != nullptr && furthest->chosen_upto > s.chosen_upto &&
      !HF_MUTANT(chosen_not_fetched)) {
    if (furthest->first_retained > s.chosen_upto.next()) {
      // P6: what we lack is gone from its log, and was chosen: nothing may be proposed there.
      snapshot::want(s, *s.find_peer(furthest->from), now, fx);
      step_down(s, "", now, fx);  // and forgets the answers, `furthest` among them
      return;
    }
    // P3: what an answerer knows chosen is fetched. Its rows there were not reported.
    catch_up::want(s, furthest->from, furthest->chosen_upto);
    return;
  }
  // P9: a change among what was fetched ends this ballot, once it is applied.
  if (!s.config_is_current()) return;
  std::map<base::Slot, base::Entry> best = std::move(s.phase1.best);
  // All whose promise is complete know no more chosen than we do by now. What stands further above
  // than they can have accepted is from a promise that isn't, and of no account.
  best.erase(best.upper_bound(base::Slot{s.chosen_upto.value + kMaxSlotsAhead}), best.end());
  s.phase1 = {};
  s.election.attempts = 0;
  proposer::start_leading(s, best, now, fx);
}

void on_reject(ReplicaState& s, const Reject& message, base::Instant now, Effects& fx) {
  if (message.promised.round >= kMaxCounter) return;
  s.saw_round(message.promised);
  const bool ours = s.role == Role::kLeader || s.role == Role::kCandidate;
  if (ours && message.ballot == s.ballot && message.promised > s.ballot) {
    step_down(s, "another node promised " + ballot_text(message.promised), now, fx);
  }
}

void on_tick(ReplicaState& s, base::Instant now, Effects& fx) {
  if (s.role == Role::kLeader) return;
  take_leave(s, now, fx);
  if (!s.is_voter()) {
    if (now >= s.election.deadline) forget_leader(s, now);
    return;
  }
  if (now >= s.election.deadline) {
    if (s.role == Role::kCandidate) step_down(s, "", now, fx);
    ask_to_lead(s, now, fx);
  } else if (s.role == Role::kCandidate && s.phase1.asked) {
    pursue_promises(s, now, fx);
  }
}

void on_written(ReplicaState& s, base::Instant now, Effects& fx) {
  if (s.role != Role::kCandidate || s.phase1.asked) return;
  if (!s.gate.is_durable(s.phase1.own_promise) && !HF_MUTANT(ballot_before_durable)) return;
  send_prepares(s, now, fx);
  try_to_lead(s, now, fx);  // a single voter's own promise is its quorum
}

void on_peer_back(ReplicaState& s, Peer& peer, base::Instant, Effects& fx) {
  if (s.role == Role::kProbing) {
    s.send(peer.id, Probe{s.ballot}, fx);
  } else if (s.role == Role::kCandidate && s.phase1.asked) {
    ask_for_promise(s, peer.id, fx);
  }
}

void on_peer_lost(ReplicaState& s, base::NodeId peer, base::Instant now) {
  if (s.role != Role::kFollower) return;
  if (s.election.heard_from != peer && s.leader != peer) return;
  // P7: its process is gone or unreachable. Patience would only make the cell wait.
  s.election.heard_from = {};
  s.leader = {};
  s.leader_ballot = {};
  s.election.deadline = std::min(s.election.deadline, now + short_wait(s));
}

void on_peer_restarted(ReplicaState& s, const Peer& peer) {
  if (HF_MUTANT(promise_of_two_processes)) return;
  // All that it accepted, told to the end, is on its disk. What it left out, since it knew that to
  // be chosen, can't be fetched from it any more: it tells everything anew.
  std::erase_if(s.phase1.answers, [&](const Phase1::Answer& answer) {
    return answer.from == peer.id && (answer.next || answer.chosen_upto > s.chosen_upto);
  });
}

base::Instant next_tick(const ReplicaState& s) {
  if (s.role == Role::kLeader) return base::kNever;
  if (has_leave(s)) return s.now;
  if (s.role != Role::kCandidate || !s.phase1.asked) return s.election.deadline;
  base::Instant next = std::min(s.election.deadline, s.phase1.remind_at);
  for (const auto& [node, question] : s.phase1.questions) {
    next = std::min(next, question.part.look_at);
  }
  return next;
}

}  // namespace holdfast::paxos::election
