#include "lockcore/paxos/consensus/leader.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/paxos/text.h"

namespace holdfast::paxos {

namespace {

constexpr size_t kAcceptBytes = base::kMaxPeerMessageBytes / 2;
constexpr size_t kResendBytes = 1024 * 1024;  // to one follower, at one tick
constexpr int64_t kVoteHeartbeats = 2;

// The furthest that a voter's log can extend above the chosen slots. It may hold two leaders'
// proposals that no other node has, and it may have lost rows.
constexpr uint64_t kMaxFilledSlots = 1024;
static_assert(kMaxFilledSlots >= 2 * base::kMaxSlotsInFlight);

}  // namespace

Leader::Leader(const Options& options, const Membership& members, const Acceptor& acceptor,
               const WriteGate& gate, Log& log, const EntriesBySlot& reported, base::Instant now)
    : options_(options),
      members_(members),
      acceptor_(acceptor),
      gate_(gate),
      log_(log),
      ballot_(acceptor.promised()),
      proposer_(ballot_, reported, log),
      rounds_(options, members.electorate(), members.own_index(), now),
      fan_out_(options, members.own_index()),
      stalls_(options, members, gate, log, proposer_, now),
      writes_(members.self()) {
  for (const Peer& peer : members.peers()) {
    if (const std::optional<size_t> index = members.electorate().index_of(peer.id)) {
      followers_.push_back({peer.id, *index, log.chosen_upto()});
    }
  }
}

// -- proposals ------------------------------------------------------------------------------------

base::Slot Leader::propose(base::EntryKind kind, std::string value) {
  HF_ASSERT(can_propose());
  HF_ASSERT(acceptor_.promised() == ballot_);  // P2
  const base::Slot slot = proposer_.propose(kind, std::move(value));
  fan_out_.on_proposed(log_.find(slot)->entry.bytes());
  return slot;
}

uint64_t Leader::slots_to_fill(base::Instant now) const {
  if (stalls_.wants_test_write(now)) return 1;
  const base::Slot chosen_upto = log_.chosen_upto();
  const bool is_idle = proposer_.new_leader_slot() && proposer_.proposed_upto() <= chosen_upto;
  if (!is_idle || HF_MUTANT(slots_left_unfilled)) return 0;
  base::Slot furthest;
  for (const Peer& peer : members_.peers()) {
    if (peer.connected) furthest = std::max(furthest, peer.mark.highest_accepted);
  }
  if (furthest.value > chosen_upto.value + kMaxFilledSlots) return 0;  // an implausible report
  const base::Slot next = proposer_.next_slot();
  return furthest < next ? 0 : furthest.value - next.value + 1;
}

void Leader::on_accepted(Peer& from, const Accepted& message, base::Instant now) {
  const Follower* follower = find_follower(from.id);
  if (message.ballot != ballot_ || follower == nullptr) return;
  from.heard_at = now;
  from.mark.promised = std::max(from.mark.promised, message.ballot);
  for (const base::Slot slot : message.slots) {
    if (!slot || slot > proposer_.proposed_upto()) continue;
    from.accepted = std::max(from.accepted, slot);
    count_vote(slot, follower->index, now);
  }
  from.mark.highest_accepted = std::max(from.mark.highest_accepted, from.accepted);
  stalls_.on_vote(from, now);
  log_.advance_chosen();
  on_echo(from.id, message.confirm, now);
}

void Leader::on_written(base::Instant now) {
  const size_t self = members_.own_index();
  while (const std::optional<Proposer::Range> own = proposer_.take_own_votes(gate_)) {
    for (base::Slot slot = own->first; slot <= own->last; slot = slot.next()) {
      count_vote(slot, self, now);
    }
  }
  log_.advance_chosen();
}

void Leader::count_vote(base::Slot slot, size_t voter, base::Instant now) {
  if (!proposer_.count_vote(slot, voter, members_.electorate())) return;
  fan_out_.on_chosen(slot, log_.find(slot)->votes, voter, now - gate_.oldest().value_or(now));
}

// -- the members' disks ---------------------------------------------------------------------------

WriteWatch::Sample Leader::sample_disk(base::NodeId member) const {
  const Peer* peer = members_.find(member);
  if (peer == nullptr) {  // this node
    return {gate_.durable().value, !gate_.idle(), gate_.last_write()};
  }
  const base::Slot stored = peer->stored();
  const base::Slot given =
      members_.is_voter(member) ? proposer_.proposed_upto() : log_.chosen_upto();
  return {stored.value, stored < given, peer->last_write};
}

void Leader::watch_disks(base::Instant now) {
  writes_.note(members_.self(), sample_disk(members_.self()), now);
  for (const Peer& peer : members_.peers()) {
    if (members_.presence(peer.id, now) == Presence::kVotes) {
      writes_.note(peer.id, sample_disk(peer.id), now);
    } else {
      writes_.forget(peer.id);
    }
  }
}

bool Leader::has_stalled_disk(base::NodeId member, base::Instant now) const {
  return writes_.is_stalled(member, sample_disk(member), now);
}

// -- confirm rounds -------------------------------------------------------------------------------

void Leader::on_echo(base::NodeId from, base::Confirm echoed, base::Instant now) {
  HF_ASSERT(acceptor_.promised() == ballot_);
  if (HF_MUTANT(stalled_leader_confirms_nothing) && gate_.is_stalled(now)) return;
  // A learner's echo doesn't count toward the quorum.
  if (const Follower* follower = find_follower(from)) rounds_.on_echo(follower->index, echoed, now);
}

void Leader::on_read_index_query(base::NodeId from, const ReadIndexQuery& query) {
  if (reads_.is_repeated(from, query)) return;
  // P8: the counter must be allocated now, after the query has arrived.
  reads_.add(from, query, HF_MUTANT(read_index_unconfirmed) ? base::Confirm{} : rounds_.want());
}

base::Instant Leader::quorum_deadline(base::Instant patient_until) const {
  if (members_.electorate().voters() <= 1) return base::kNever;
  return std::max(rounds_.confirmed_at() + options_.election, patient_until);
}

// -- transfer -------------------------------------------------------------------------------------

void Leader::start_transfer(const Peer& to, base::Instant now, Effects& fx) {
  transfer_.emplace(options_, to.id, now);
  fx.info("this node hands over to " + node_text(to.id, to.address));
}

std::optional<base::NodeId> Leader::transfers_to() const {
  return transfer_ ? std::optional(transfer_->to()) : std::nullopt;
}

void Leader::check_transfer(base::Instant now, Effects& fx) {
  if (transfer_ && transfer_->has_failed(now)) give_up_transfer("did not take over", fx);
}

void Leader::give_up_transfer(std::string_view why, Effects& fx) {
  fx.warn(fmt::format("still the leader: node {} {}", transfer_->to().value, why));
  transfer_.reset();
}

// -- links ----------------------------------------------------------------------------------------

void Leader::on_peer_admitted(base::NodeId peer, base::Instant now, Effects& fx) {
  Follower* follower = find_follower(peer);
  if (follower == nullptr) return;
  follower->sent_upto = proposer_.proposed_before_this_turn();  // finish_turn() sends the rest
  send_entries(
      peer, proposer_.unanswered(follower->index, follower->sent_upto, base::kMaxPeerMessageBytes),
      fx);
  send_heartbeat(peer, fx);
  await_votes(*follower, now);
}

void Leader::on_peer_lost(base::NodeId peer, base::Instant now, Effects& fx) {
  if (const Follower* follower = find_follower(peer)) {
    fan_out_.on_link_lost(follower->index, log_.chosen_upto(), proposer_.proposed_upto(), now);
  }
  if (transfers_to() == peer) give_up_transfer("is unreachable", fx);
}

bool Leader::on_slow_link(Peer& peer, base::Instant now) const {
  if (!members_.is_voter(peer.id)) return false;
  peer.busy_at = now;
  const auto is_recent = [&](base::Instant at) {
    return at != base::kNever && now - at < options_.election;
  };
  const auto alive = std::ranges::count_if(members_.peers(), [&](const Peer& other) {
    return members_.is_voter(other.id) && (is_recent(other.heard_at) || is_recent(other.busy_at));
  });
  return static_cast<size_t>(alive) + 1 >= members_.electorate().quorum();
}

void Leader::announce_chosen(base::Instant now, Effects& fx) {
  for (const Peer& peer : members_.peers()) {
    if (!peer.connected) continue;
    bring_up_to_date(peer.id, now, fx);
    send_heartbeat(peer.id, fx);
  }
}

// -- the end of a turn ----------------------------------------------------------------------------

void Leader::finish_turn(base::Instant now, Effects& fx) {
  HF_ASSERT(acceptor_.promised() == ballot_);  // P2, P8
  send_proposals(now, fx);
  send_round(now, fx);
  rounds_.count_own_echo(now);
  answer_reads(now, fx);
  // Send TakeOver only once all proposals are chosen, so that the successor has nothing to propose
  // again. Don't send it after a Reconfigure, which ends this ballot anyway.
  if (transfer_ && proposer_.is_drained() && transfer_->is_time_to_send(now)) {
    bring_up_to_date(transfer_->to(), now, fx);
    fx.send(transfer_->to(), TakeOver{ballot_, log_.chosen_upto()});
  }
}

void Leader::send_proposals(base::Instant now, Effects& fx) {
  fan_out_.on_proposed(proposer_.repropose());
  if (!proposer_.has_unsent()) return;
  rounds_.start_broadcast();
  const VoterSet to = fan_out_.for_proposals(linked_followers(), sent(), now);
  for (Follower& follower : followers_) {
    if (to.has(follower.index)) send_unsent(follower, now, fx);
    if (!follower.votes.is_awaited()) await_votes(follower, now);
  }
  proposer_.end_turn(gate_.last());
}

void Leader::send_round(base::Instant now, Effects& fx) {
  const ConfirmRounds::Round round = rounds_.start_round(now);
  if (round == ConfirmRounds::Round::kNone) return;
  const bool to_all = round == ConfirmRounds::Round::kHeartbeat;
  const VoterSet linked = linked_followers();
  const VoterSet to = to_all ? linked : fan_out_.for_round(linked, sent(), now);
  for (Follower& follower : followers_) {
    if (!to.has(follower.index)) continue;
    // Send the entries first: a follower that heard they were chosen would otherwise fetch them.
    send_unsent(follower, now, fx);
    send_heartbeat(follower.id, fx);
  }
  if (!to_all) return;
  // Learners get no Accepts. Heartbeats tell them which slots are chosen, and they fetch those.
  for (const Peer& peer : members_.peers()) {
    if (peer.connected && !members_.is_voter(peer.id)) send_heartbeat(peer.id, fx);
  }
  fan_out_.on_heartbeat(proposer_.proposed_upto());
  watch_disks(now);
}

void Leader::answer_reads(base::Instant now, Effects& fx) {
  // P3: wait for NewLeader. Everything that clients saw under earlier leaders lies below its slot.
  const base::Slot new_leader = proposer_.new_leader_slot();
  if (!new_leader || log_.chosen_upto() < new_leader) return;
  for (const ReadIndexServer::Question& question : reads_.take_confirmed(rounds_.confirmed())) {
    bring_up_to_date(question.peer, now, fx);  // saves the peer a Fetch
    // Reply with the chosen slot, not the leader's applied slot: another node may have applied more
    // than the leader, and shown the result to a client.
    fx.send(question.peer, ReadIndexReply{ballot_, question.query.process, question.query.number,
                                          log_.chosen_upto()});
  }
}

// -- time -----------------------------------------------------------------------------------------

void Leader::on_tick(base::Instant now, Effects& fx) {
  resend_lost(now, fx);
  serve_deferred(now, fx);
}

void Leader::resend_lost(base::Instant now, Effects& fx) {
  for (Follower& follower : followers_) {
    if (now < follower.votes.next_tick()) continue;
    const Peer* peer = members_.find(follower.id);
    const auto missing = proposer_.unanswered(follower.index, follower.awaited_upto, kResendBytes);
    if (!missing.empty() && !follower.votes.is_lost(peer, now, fx)) continue;
    if (peer->connected) send_entries(follower.id, missing, fx);
    follower.votes = {};
    if (proposer_.proposed_upto() > log_.chosen_upto()) await_votes(follower, now);
  }
}

void Leader::serve_deferred(base::Instant now, Effects& fx) {
  const VoterSet linked = linked_followers();
  const FanOut::Progress answered{log_.chosen_upto(), rounds_.confirmed()};
  const std::optional<FanOut::Flush> flush = fan_out_.on_tick(linked, sent(), answered, now);
  if (!flush) return;
  for (Follower& follower : followers_) {
    if (!linked.has(follower.index)) continue;
    if (follower.sent_upto < proposer_.proposed_upto()) {
      send_unsent(follower, now, fx);
    } else if (flush->heartbeat_to.has(follower.index)) {
      send_heartbeat(follower.id, fx);
    }
  }
}

base::Instant Leader::next_tick(base::Instant patient_until, base::Instant now) const {
  base::Instant next =
      std::min({rounds_.next_heartbeat(), quorum_deadline(patient_until), fan_out_.next_tick()});
  for (const Follower& follower : followers_) next = std::min(next, follower.votes.next_tick());
  return transfer_ ? std::min(next, transfer_->next_tick(now)) : next;
}

// -- followers and messages -----------------------------------------------------------------------

Leader::Follower* Leader::find_follower(base::NodeId id) {
  for (Follower& follower : followers_) {
    if (follower.id == id) return &follower;
  }
  return nullptr;
}

VoterSet Leader::linked_followers() const {
  VoterSet linked;
  for (const Follower& follower : followers_) {
    if (members_.find(follower.id)->connected) linked.add(follower.index);
  }
  return linked;
}

FanOut::Progress Leader::sent() const {
  return {proposer_.proposed_upto(), rounds_.last_broadcast()};
}

void Leader::await_votes(Follower& follower, base::Instant now) {
  follower.votes = AwaitedReply(now, options_.heartbeat, kVoteHeartbeats);
  follower.awaited_upto = follower.sent_upto;
}

// Entries that are no longer in memory are skipped. The follower fetches them once it hears that
// they are chosen.
void Leader::send_unsent(Follower& follower, base::Instant now, Effects& fx) {
  if (follower.sent_upto < proposer_.proposed_upto()) stalls_.on_sent(follower.id, now);
  send_entries(follower.id, proposer_.entries_from(follower.sent_upto.next()), fx);
  follower.sent_upto = proposer_.proposed_upto();
}

void Leader::bring_up_to_date(base::NodeId peer, base::Instant now, Effects& fx) {
  Follower* follower = find_follower(peer);
  if (follower != nullptr && members_.find(peer)->connected) send_unsent(*follower, now, fx);
}

void Leader::send_entries(base::NodeId to, const std::vector<base::Entry>& entries, Effects& fx) {
  for (size_t i = 0; i < entries.size();) {
    Accept message{ballot_, {}, log_.chosen_upto(), rounds_.stamp()};
    for (size_t bytes = 0; i < entries.size(); ++i) {
      bytes += entries[i].bytes();
      if (bytes > kAcceptBytes && !message.entries.empty()) break;
      message.entries.push_back(entries[i]);
    }
    fx.send(to, std::move(message));
  }
}

void Leader::send_heartbeat(base::NodeId to, Effects& fx) {
  fx.send(to, Heartbeat{ballot_, log_.chosen_upto(), rounds_.stamp()});
}

void Leader::check_invariants() const {
  HF_ASSERT(members_.changed_at() < proposer_.next_slot());  // P9: one configuration per ballot
  rounds_.check_invariants();
  proposer_.check_invariants(members_.own_index());
}

}  // namespace holdfast::paxos
