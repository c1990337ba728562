// Commands, renewals and reads of clients: what waits for the log, and what for a confirm round.
#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/in_place.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/node/node_state.h"

namespace holdfast::node {

using base::AnswerKey;
using base::Duration;
using base::Error;
using base::ErrorCode;
using base::Instant;
using locks::OpState;

namespace {

// P8: with a crowd of idle clients, a round for each renewal would be most of the leader's work. So
// routine renewals start a round only this often.
constexpr Duration kRoutineRoundInterval = Duration::from_ms(25);

// The lease has time to spare, and its client doesn't renew in a loop that waits for each answer.
bool is_routine(Instant old_deadline, Instant new_deadline, Instant now) {
  return old_deadline - now >= Duration::from_ms(1000) &&
         new_deadline - old_deadline >= Duration::from_ms(500);
}

Error too_many(const char* what, const char* limit, size_t value) {
  return Error{ErrorCode::kResourceExhausted,
               std::string("the leader has ") + std::to_string(value) + " " + what +
                   " waiting already; try again in a moment",
               {{"limit", limit}, {"value", std::to_string(value)}}};
}

// `leases`: all that are named by the renewals that wait.
std::optional<Error> too_many_renewals(size_t calls, size_t most_calls, size_t leases) {
  if (leases > base::kMaxLeases)
    return too_many("leases to renew", "pendingRenewals", base::kMaxLeases);
  if (calls > most_calls) return too_many("renewals and reads", "pendingReads", most_calls);
  return std::nullopt;
}

}  // namespace

void Node::on_command(ClientRef ref, locks::Command&& command, Instant, Effects& fx) {
  state_->follow_role(fx);
  if (state_->is_active()) {
    state_->take_command(ref, std::move(command), fx);
  } else if (!state_->keep_arrival(State::CommandArrival{ref, std::move(command)})) {
    fx.replies.push_back(CommandReply{ref, state_->not_leader()});
  }
}

void Node::on_renew(ClientRef ref, RenewRequest request, Instant now, Effects& fx) {
  state_->follow_role(fx);
  if (state_->is_active()) {
    state_->take_renewal(ref, std::move(request), now, fx);
  } else if (!state_->keep_arrival(State::RenewArrival{ref, std::move(request)})) {
    fx.renewals.push_back(RenewReply{ref, {}, {}, state_->not_leader()});
  }
}

void Node::on_disconnected(uint64_t via, Instant now, Effects&) {
  State& state = *state_;
  if (!state.leader) return;
  // The client never counts on more than this from a renewal on, so that it may be cut short. One
  // that has come back on another connection renews in time.
  const Duration grace = Duration::from_ms(base::kDisconnectGraceMs);
  for (const base::LeaseId lease : state.leader->bound_leases.take(via)) {
    state.leader->clock.shorten(lease, HF_MUTANT(dropped_without_grace) ? now : now + grace);
  }
}

void Node::State::take_renewal(ClientRef ref, RenewRequest&& asked, Instant now, Effects& fx) {
  // The deadline moves at once, for by L3 a renewal that has arrived holds back the expiry of
  // its lease; it is told only when a confirm round has shown that this node still leads. If the
  // round fails, the node steps down and its deadlines mean nothing any more.
  const size_t count = asked.leases.size();
  RenewCall call{ref, std::move(asked), std::vector(count, Renewal::kNotFound),
                 std::vector<uint32_t>(count)};
  const RenewRequest& request = call.request;
  size_t routine = 0;
  for (uint32_t i = 0; i < count; ++i) {
    const base::LeaseId lease = request.leases[i];
    call.undecided[i] = i;
    if (HF_MUTANT(renewal_moves_nothing)) continue;
    if (!table.may_renew(lease, request.client)) continue;
    // A8: before the deadline moves, or refused renewals would keep the lease alive.
    // It stays refused if the rules change again before the answer: the deadline has not moved.
    if (is_refused(call, i, lease, request.by) && !HF_MUTANT(refused_renewal_counts)) continue;
    // One urgent lease decides for the whole call, which spares the others these look-ups.
    const auto before = routine == i ? leader->clock.deadline(lease) : std::nullopt;
    leader->clock.renew(lease, now);
    routine += before && is_routine(*before, leader->clock.deadline(lease).value_or(now), now);
    if (request.via != 0 && table.drops_on_disconnect(lease))
      leader->bound_leases.bind(lease, request.via);
  }
  // Reads can take only half of the room. And if others have filled all of it, each connection
  // still has one renewal in every round.
  auto refusal = too_many_renewals(leader->confirms.size() + 1, 2 * base::kMaxPendingReads,
                                   leader->renewing_leases + count);
  if (refusal && (request.via == 0 || !leader->beyond_limit.insert(request.via).second)) {
    return fx.renewals.push_back(RenewReply{ref, {}, {}, std::move(refusal)});
  }
  leader->renewing_leases += count;
  base::append_result(leader->confirms, [&] { return ConfirmWait{kUndrawn, std::move(call)}; });
  if (routine < count) draw_confirm();
}

void Node::on_read(ClientRef ref, Instant, Effects& fx) {
  State& state = *state_;
  state.follow_role(fx);
  if (!state.is_active() && HF_MUTANT(follower_answers_reads)) {
    fx.reads.push_back(ReadReply{ref, std::nullopt});
  } else if (state.is_active()) {
    state.take_read(ref, fx);
  } else if (!state.keep_arrival(ReadCall{ref, {}})) {
    fx.reads.push_back(ReadReply{ref, state.not_leader()});
  }
}

void Node::on_read_here(ClientRef ref, Instant now, Effects& fx) {
  State& state = *state_;
  if (state.replica.role() != paxos::Role::kFollower) return on_read(ref, now, fx);
  state.follow_role(fx);
  if (state.asked_reads.size() + state.indexed_reads.size() >= base::kMaxPendingReads) {
    fx.reads.push_back(ReadReply{ref, too_many("reads", "pendingReads", base::kMaxPendingReads)});
    return;
  }
  state.asked_reads.push_back({ref, state.replica.want_read_index(), now});
}

// The read index takes two round trips, which may each be longer than an election timeout. Without
// a leader, the read fails soon, so that its caller can try another node.
Instant Node::State::deadline_of(const ReadHere& read) const {
  constexpr int64_t kElectionTimeouts = 6;
  return read.since + (replica.leader() ? options.paxos.election * kElectionTimeouts : patience());
}

// The leader's word has come for some; some know long since through where this node has to apply;
// and of some the time is up.
void Node::State::answer_reads_here(Instant now, Effects& fx) {
  const paxos::Replica::ReadIndex index = replica.read_index();
  while (!asked_reads.empty()) {
    const ReadHere& read = asked_reads.front();
    if (read.number <= index.number) {
      indexed_reads.push_back({read.ref, index.slot});
    } else if (is_active()) {
      take_read(read.ref, fx);
    } else if (now >= deadline_of(read)) {
      fx.reads.push_back(ReadReply{read.ref, not_leader()});
    } else {
      break;
    }
    asked_reads.pop_front();
  }
  const bool blind = HF_MUTANT(read_here_not_applied);
  while (!indexed_reads.empty() &&
         (indexed_reads.front().chosen <= table.meta().applied || blind)) {
    fx.reads.push_back(ReadReply{indexed_reads.front().ref, std::nullopt});
    indexed_reads.pop_front();
  }
}

void Node::State::take_read(ClientRef ref, Effects& fx) {
  // Counter-example to what is applied here: a follower has heard that a slot is chosen, applies it
  // and shows it to a reader, while this leader waits for its disk before it applies that one.
  if (wait_for_confirm(ReadCall{ref, replica.chosen_upto()})) return;
  fx.reads.push_back(
      ReadReply{ref, too_many("renewals and reads", "pendingReads", base::kMaxPendingReads)});
}

void Node::on_dropped(ClientRef ref) {
  if (state_->leader) state_->leader->operations.drop(ref);
}

bool Node::State::wait_for_confirm(decltype(ConfirmWait::call) call) {
  if (leader->confirms.size() + leader->confirmed_reads.size() + leader->held_renewals.size() >=
      base::kMaxPendingReads)
    return false;
  leader->confirms.push_back(ConfirmWait{kUndrawn, std::move(call)});
  draw_confirm();
  return true;
}

// P8: the counter is drawn now, after these requests arrived. An echo of an older one proves only
// that this node led before they came.
void Node::State::draw_confirm() {
  auto& waits = leader->confirms;
  for (auto wait = waits.rbegin(); wait != waits.rend() && wait->needed == kUndrawn; ++wait) {
    const bool blind =
        (HF_MUTANT(renewed_unconfirmed) && std::holds_alternative<RenewCall>(wait->call)) ||
        (HF_MUTANT(read_unconfirmed) && std::holds_alternative<ReadCall>(wait->call));
    wait->needed = blind ? base::Confirm{} : replica.want_confirm();
  }
}

// G7: first the record of the operation, then refusals, then the log.
void Node::State::take_command(ClientRef ref, locks::Command&& command, Effects& fx) {
  if (std::holds_alternative<locks::RegisterClient>(command.body)) {
    // It has no client yet, hence no number: a random one leads its answer back to this call.
    // Random, not counted, because a registration that another leader proposed may be applied while
    // this node leads, and its answer must not go to a caller here.
    command.op = locks::OpId{{}, random.next(), 0, {}};
    propose_command(ref, std::move(command), fx);
    return;
  }
  if (!command.op.client) {
    fx.replies.push_back(CommandReply{
        ref,
        Error{ErrorCode::kInvalidArgument, "the operation names no client; register first", {}}});
    return;
  }
  const AnswerKey key{command.op.client, command.op.number};
  // A7: a stranger must not wait beside the client for the same answer.
  if (table.refuse_stranger(key.client, command.by) && !HF_MUTANT(stranger_gets_the_answer)) {
    return look_up(ref, std::move(command), fx);
  }
  const Tickets::Entry* ticket = leader->tickets.find(key.client);
  if (ticket != nullptr && !ticket->is_for(command.by)) return look_up(ref, std::move(command), fx);
  const OpState state = table.op_state(key.client, key.number);
  if (state == OpState::kWaiting) fx.queued.push_back(ref);
  if (leader->operations.contains(key)) {
    leader->operations.add(key, ref);  // a retry: the same answer goes to both
    return;
  }
  switch (state) {
    case OpState::kWaiting: leader->operations.add(key, ref); return;
    case OpState::kNew: propose_command(ref, std::move(command), fx); return;
    case OpState::kUnknownClient:
      if (ticket != nullptr) return propose_command(ref, std::move(command), fx);
      [[fallthrough]];
    case OpState::kAnswered:
    case OpState::kSettled: return look_up(ref, std::move(command), fx);
  }
}

// What this node knows may be out of date, so it answers after a confirm round.
void Node::State::look_up(ClientRef ref, locks::Command&& command, Effects& fx) {
  if (wait_for_confirm(LookupCall{ref, std::move(command)})) return;
  fx.replies.push_back(
      CommandReply{ref, too_many("renewals and reads", "pendingReads", base::kMaxPendingReads)});
}

void Node::State::propose_command(ClientRef ref, locks::Command&& command, Effects& fx) {
  if (auto refused = locks::validate(command)) {
    fx.replies.push_back(CommandReply{ref, std::move(*refused)});
    return;
  }
  // Below that level the log can't say who calls, so apply() can't refuse it.
  if (replica.config().level < base::kRulesLevel &&
      locks::traits_of(command.body).effect != locks::Effect::kGivesBack) {
    if (auto refused = locks::refuse_expired(command.by)) {
      fx.replies.push_back(CommandReply{ref, std::move(*refused)});
      return;
    }
  }
  // A11: below this level apply() doesn't refuse it, and stored entries must keep their meaning.
  if (replica.config().level < base::kPermitNumbersLevel) {
    if (auto refused = table.refuse_expired_stranger(command)) {
      fx.replies.push_back(CommandReply{ref, std::move(*refused)});
      return;
    }
  }
  locks::leave_out_extras(command, replica.config().level);
  if (auto refused = refuse_level(locks::level_of(command))) {
    fx.replies.push_back(CommandReply{ref, std::move(*refused)});
    return;
  }
  if (auto refused = refuse_growth(command.body)) {
    fx.replies.push_back(CommandReply{ref, std::move(*refused)});
    return;
  }
  if (auto refused = enforce_restore_wait(command.body)) {
    fx.replies.push_back(CommandReply{ref, std::move(*refused)});
    return;
  }
  if (leader->batcher.pending() >= base::kMaxPendingCommands) {
    fx.replies.push_back(
        CommandReply{ref, too_many("commands", "pendingCommands", base::kMaxPendingCommands)});
    return;
  }
  if (!leader->batcher.has_room_for(command)) {
    fx.replies.push_back(
        CommandReply{ref, too_many("bytes of commands", "pendingBytes", base::kMaxPendingBytes)});
    return;
  }
  const AnswerKey key{command.op.client, command.op.number};
  // A6: a close that will be refused must not hold back the renewals of the lease's owner. If the
  // rules change and allow it after all, it overtakes their answers, as a later close may.
  const auto* close = std::get_if<locks::CloseLease>(&command.body);
  if (close != nullptr && (table.would_close(command) || HF_MUTANT(refused_close_counts))) {
    ++leader->ending[close->lease];
    leader->closes.emplace(key, close->lease);
  }
  leader->operations.add(key, ref);
  use_ticket(command);
  note_proposed(command);
  leader->batcher.add(std::move(command));
}

bool Node::takes_early_acquires() const {
  return state_->is_active() && state_->takes_early_acquires();
}

// A8: if this leader was deposed, its table may lack a revocation. But then that revocation and the
// next leader's NewLeader have taken two slots, and what is proposed there can't be recovered.
bool Node::State::takes_early_acquires() const {
  return replica.next_slot() <= table.meta().applied.next().next();
}

// When the batch is sealed, because only then is its slot known.
void Node::State::drop_early_acquires(locks::Batch& batch, Effects& fx) {
  std::erase_if(batch.commands, [&](const locks::Command& command) {
    const auto* acquire = std::get_if<locks::Acquire>(&command.body);
    if (acquire == nullptr || !command.is_early) return false;
    const bool is_allowed =
        !table.refuse_renewal(acquire->lease, command.by) || HF_MUTANT(early_acquire_unchecked);
    if (is_allowed && takes_early_acquires()) return false;
    tell({command.op.client, command.op.number,
          Error{ErrorCode::kUnavailable,
                "the acquire can't proceed until its lease has been renewed",
                {}}},
         fx);
    return true;
  });
}

// Answers all that waited for a confirm round which is through by now.
void Node::State::answer_confirmed(Instant now, Effects& fx) {
  if (!is_active()) return;
  if (now >= leader->next_routine_round()) {
    leader->routine_round_at = now + kRoutineRoundInterval;
    draw_confirm();
  }
  const base::Confirm confirmed = replica.confirmed();
  while (!leader->confirms.empty() && leader->confirms.front().needed <= confirmed) {
    auto call = std::move(leader->confirms.front().call);
    leader->confirms.pop_front();
    leader->beyond_limit.clear();
    if (auto* renewal = std::get_if<RenewCall>(&call)) {
      const size_t held = leader->held_renewals.size();
      answer_renewal(std::move(*renewal), fx);
      if (leader->held_renewals.size() > held) limit_held_renewals(fx);
    } else if (const auto* read = std::get_if<ReadCall>(&call)) {
      leader->confirmed_reads.push_back(*read);
    } else if (const auto* request = std::get_if<AdminCall>(&call)) {
      decide_change(*request, now, fx);
    } else {
      answer_lookup(std::get<LookupCall>(call), fx);
    }
  }
  answer_reads(fx);
}

// Held renewals wait for the disk. They have a limit of their own, which refuses no other renewal.
void Node::State::limit_held_renewals(Effects& fx) {
  auto& held = leader->held_renewals;
  auto refusal = too_many_renewals(held.size(), base::kMaxPendingReads, leader->renewing_leases);
  if (!refusal) return;
  fx.renewals.push_back(RenewReply{held.back().ref, {}, {}, std::move(refusal)});
  leader->renewing_leases -= held.back().request.leases.size();
  held.pop_back();
}

// Linearizable: all that anybody was told is applied on the leader, and it led after that.
void Node::State::answer_reads(Effects& fx) {
  while (!leader->confirmed_reads.empty() &&
         leader->confirmed_reads.front().chosen <= table.meta().applied) {
    fx.reads.push_back(ReadReply{leader->confirmed_reads.front().ref, std::nullopt});
    leader->confirmed_reads.pop_front();
  }
}

// Yes only if, at this moment, the node leads in the ballot in which the renewal arrived (else
// step_down would have taken it away) and neither Expire nor Close of the lease is proposed
// (L3). A lease whose end is proposed is decided when that is applied. The others need not be
// looked at again: until arrival + TTL nobody decides to expire them, and a close that comes later
// might as well overtake an answer that is under way.
void Node::State::answer_renewal(RenewCall&& call, Effects& fx) {
  const auto decide = [this, &call](uint32_t i) {
    const base::LeaseId lease = call.request.leases[i];
    // G11: a close waits for the disks, and the call's other leases must not wait with it.
    const bool waits = leader->ending.contains(lease) &&
                       (call.request.leases.size() == 1 || leader->clock.is_taken(lease));
    if (waits && !HF_MUTANT(renewed_while_ending)) return false;
    if (is_refused(call, i, lease, call.request.by)) return true;
    const bool alive = leader->clock.deadline(lease) && table.may_renew(lease, call.request.client);
    if (alive && must_end_checkpoint(lease)) return false;
    call.answers[i] = alive ? Renewal::kAlive : Renewal::kNotFound;
    counters.renewals += alive;
    return true;
  };
  std::erase_if(call.undecided, decide);
  if (!call.undecided.empty()) {
    leader->held_renewals.push_back(std::move(call));
    return;
  }
  leader->renewing_leases -= call.request.leases.size();
  const base::Principal& by = call.request.by;
  const bool may_claim =
      by.is_named() && !by.expired && replica.config().level >= base::kRulesLevel;
  std::vector<HoldCounts> counts;
  counts.reserve(call.request.leases.size());
  for (const base::LeaseId lease : call.request.leases) {
    const base::LeaseRow* row = table.lease(lease);
    if (row == nullptr || call.answers[counts.size()] == Renewal::kRefused) {
      counts.emplace_back();
    } else {
      counts.push_back(
          {table.holds_of(lease), row->losses, may_claim && !row->owner->proven.is_named()});
    }
  }
  base::append_result(fx.renewals, [&] {
    return RenewReply{call.ref, std::move(call.answers), std::move(counts), std::nullopt,
                      std::move(call.refusal)};
  });
}

bool Node::State::is_refused(RenewCall& call, uint32_t i, base::LeaseId lease,
                             const base::Principal& by) const {
  if (call.answers[i] == Renewal::kRefused) return true;
  locks::Refusal refusal = table.refuse_renewal(lease, by);
  if (!refusal) return false;
  call.answers[i] = Renewal::kRefused;
  if (!call.refusal) call.refusal = std::move(refusal);
  return true;
}

// L5: a lease that counts as checkpointed would end too early under a next leader. Its
// renewal is answered when the checkpoint's end is applied; this sees to it that the end is on its
// way.
bool Node::State::must_end_checkpoint(base::LeaseId lease) {
  const base::LeaseRow* row = table.lease(lease);
  if (row == nullptr || HF_MUTANT(checkpoint_outlives_renewal)) return false;
  const auto under_way = leader->checkpoints.find(lease);
  const bool is_last_an_end = under_way != leader->checkpoints.end() && under_way->second.ends;
  const bool counts = row->left_ms != 0 || under_way != leader->checkpoints.end();
  if (!counts) return false;
  if (is_last_an_end) return true;
  ActiveLeader::CheckpointsUnderWay& mine = leader->checkpoints[lease];
  ++mine.count;
  mine.ends = true;
  leader->batcher.add(locks::Command{{}, locks::CheckpointLeases{leader->ballot, {{lease, 0}}}});
  return true;
}

void Node::State::answer_held_renewals(Effects& fx) {
  for (RenewCall& call : std::exchange(leader->held_renewals, {}))
    answer_renewal(std::move(call), fx);
}

void Node::State::answer_lookup(LookupCall& call, Effects& fx) {
  const AnswerKey op{call.command.op.client, call.command.op.number};
  auto stranger = table.refuse_stranger(op.client, call.command.by);
  if (stranger && !HF_MUTANT(stranger_gets_the_answer)) {
    return fx.replies.push_back(CommandReply{call.ref, std::move(*stranger)});
  }
  switch (table.op_state(op.client, op.number)) {
    case OpState::kUnknownClient: {
      Error unknown{
          ErrorCode::kUnknownClient, "this client is not registered, or was idle for too long", {}};
      // G7: nobody will register it any more. By the time, its client knows if anybody ever did.
      if (op.client.value >= base::kFirstTicket && leader->tickets.find(op.client) == nullptr) {
        unknown.detail = {{"cellTimeMs", std::to_string(table.meta().cell_time_ms)}};
      }
      fx.replies.push_back(CommandReply{call.ref, std::move(unknown)});
      return;
    }
    case OpState::kSettled:
      fx.replies.push_back(CommandReply{
          call.ref,
          Error{
              ErrorCode::kCancelled,
              "this operation has already completed, and the client has acknowledged its response",
              {}}});
      return;
    case OpState::kAnswered:
      fx.replies.push_back(CommandReply{call.ref, *table.recorded_answer(op.client, op.number)});
      return;
    case OpState::kNew:
    case OpState::kWaiting:
      // A stranger guessed the id of a client that registered since: that is a call like any other.
      take_command(call.ref, std::move(call.command), fx);
      return;
  }
}

}  // namespace holdfast::node
