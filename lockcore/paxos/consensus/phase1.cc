#include "lockcore/paxos/consensus/phase1.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/mutant.h"
#include "lockcore/paxos/well_formed.h"

namespace holdfast::paxos {

namespace {

// How far a promise's rows may lie above the chosen slot that it reports. An acceptor accepts at
// most kMaxUnappliedSlots above its applied slot, but after a restart it may report a lower slot
// than it had applied. So the limit is generous, and no correct node exceeds it.
constexpr uint64_t kMaxSlotsAhead = 64 * base::kMaxUnappliedSlots;

constexpr int64_t kPromiseHeartbeats = 2;

}  // namespace

Phase1::Phase1(const Options& options, const base::Ballot& ballot, base::Slot chosen_upto,
               base::WriteId own_promise)
    : heartbeat_(options.heartbeat),
      ballot_(ballot),
      from_(chosen_upto.next()),
      own_promise_(own_promise) {
  if (HF_MUTANT(phase1_asks_too_far)) from_ = from_.next();
}

bool Phase1::is_ballot_durable(const WriteGate& gate) const {
  return gate.is_durable(own_promise_) || HF_MUTANT(ballot_before_durable);
}

Phase1::Answer* Phase1::find_answer(base::NodeId from) {
  const auto answer = std::ranges::find(answers_, from, &Answer::from);
  return answer == answers_.end() ? nullptr : &*answer;
}

void Phase1::send_prepares(const Membership& members, base::Instant now, Effects& fx) {
  has_sent_prepares_ = true;
  remind_at_ = now + heartbeat_ * kPromiseHeartbeats;
  for (const Peer& peer : members.peers()) {
    if (peer.connected) ask(peer.id, members, now, fx);
  }
}

void Phase1::ask(base::NodeId node, const Membership& members, base::Instant now, Effects& fx) {
  const Answer* answer = find_answer(node);
  const base::Slot from = answer != nullptr ? answer->next : from_;
  if (!from || !members.is_voter(node)) return;
  Question& question = questions_[node];
  question.part = AwaitedReply(now, heartbeat_, kPromiseHeartbeats);
  const bool of_pair = members.electorate().voters() == 2 || HF_MUTANT(any_cell_is_a_pair);
  fx.send(node, Prepare{ballot_, from, question.max_bytes, of_pair});
}

bool Phase1::is_plausible(const Promise& message) {
  if (message.chosen_upto.value >= kMaxCounter) return false;
  const base::Slot furthest{message.chosen_upto.value + kMaxSlotsAhead};
  if (message.next && (message.next <= message.from || message.next > furthest)) return false;
  return std::ranges::all_of(message.entries, [furthest](const base::Entry& entry) {
    return well_formed(entry) && entry.slot <= furthest;
  });
}

// A long promise arrives in parts. The voter builds each part after the previous one has arrived,
// and no longer accepts anything in a lower ballot. So if no part reports one of its rows, the
// voter knew that row to be chosen, and the highest chosen_upto among the parts covers it.
//
// Counter-example to using the last part's chosen_upto: B knows that slot 5 is chosen, so its first
// part omits it. B restarts, and forgets that (docs/internals/protocol.md). Its last part starts at
// slot 9 and says "chosen through 3". No other promise has slot 5, so a no-op replaces the value
// that B had applied.
bool Phase1::on_promise(base::NodeId from, const Promise& message) {
  Answer* answer = find_answer(from);
  if (message.from != (answer != nullptr ? answer->next : from_)) return false;
  if (answer == nullptr) answer = &answers_.emplace_back();
  const base::Slot chosen_upto = std::max(answer->chosen_upto, message.chosen_upto);
  *answer = {from, message.next, chosen_upto, message.first_retained};
  if (HF_MUTANT(promise_of_two_processes)) answer->chosen_upto = message.chosen_upto;
  if (HF_MUTANT(promise_counts_in_part)) answer->next = {};
  uint64_t& max_bytes = questions_[from].max_bytes;
  max_bytes = std::min<uint64_t>(max_bytes * 4, base::kMaxFetchBytes);
  if (!answer->next) questions_.erase(from);
  // P3: the highest ballot wins. Rows from an incomplete promise are included: considering extra
  // accepted rows is safe, whereas omitting some is not.
  for (const base::Entry& entry : message.entries) {
    const auto [place, added] = values_.try_emplace(entry.slot, entry);
    if (!added && (place->second.ballot < entry.ballot) != HF_MUTANT(lowest_ballot_wins)) {
      place->second = entry;
    }
  }
  return true;
}

bool Phase1::on_pending(base::NodeId from, base::Instant now) {
  const auto question = questions_.find(from);
  if (question == questions_.end()) return false;
  question->second.part = AwaitedReply(now, heartbeat_, 2 * kPromiseHeartbeats);
  return true;
}

// A restarted voter's complete promise stays valid, because its rows are on the voter's disk. But
// the voter may have forgotten that the slots which it omitted are chosen, and then can't serve a
// Fetch for them. So discard its promise if this node still lacks such slots, or if the promise was
// incomplete. The voter is then asked again.
void Phase1::on_peer_restarted(base::NodeId peer, base::Slot chosen_upto) {
  if (HF_MUTANT(promise_of_two_processes)) return;
  std::erase_if(answers_, [&](const Answer& answer) {
    return answer.from == peer && (answer.next || answer.chosen_upto > chosen_upto);
  });
}

void Phase1::on_tick(const Membership& members, base::Instant now, Effects& fx) {
  if (!has_sent_prepares_) return;
  for (auto& [node, question] : questions_) {
    if (question.part.is_lost(members.find(node), now, fx)) ask(node, members, now, fx);
  }
  if (now < remind_at_) return;
  // Remind the voters that this candidate is alive. Otherwise a voter whose promise is complete, or
  // slow in transit, would time out and start its own ballot.
  remind_at_ = now + heartbeat_ * kPromiseHeartbeats;
  for (const Peer& peer : members.peers()) {
    if (peer.connected && members.is_voter(peer.id)) fx.send(peer.id, Prepare{ballot_, kNoSlots});
  }
}

base::Instant Phase1::next_tick() const {
  if (!has_sent_prepares_) return base::kNever;
  base::Instant next = remind_at_;
  for (const auto& [node, question] : questions_) next = std::min(next, question.part.next_tick());
  return next;
}

std::optional<Phase1::Answer> Phase1::furthest_of_quorum(const Membership& members) const {
  VoterSet promised;
  promised.add(members.own_index());
  Answer furthest;
  for (const Answer& answer : answers_) {
    if (answer.next) continue;
    promised.add(*members.electorate().index_of(answer.from));
    if (furthest.chosen_upto < answer.chosen_upto) furthest = answer;
  }
  if (!members.electorate().is_quorum(promised)) return std::nullopt;
  return furthest;
}

EntriesBySlot Phase1::take_values(base::Slot chosen_upto) {
  // Drop the rows too far above the chosen slots for any complete promise to have reported them.
  // They come from incomplete promises, which phase 1 doesn't need.
  values_.erase(values_.upper_bound(base::Slot{chosen_upto.value + kMaxSlotsAhead}), values_.end());
  return std::exchange(values_, {});
}

void Phase1::check_invariants(const WriteGate& gate) const {
  HF_ASSERT(!has_sent_prepares_ || gate.is_durable(own_promise_));  // P1
}

}  // namespace holdfast::paxos
