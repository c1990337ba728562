// The way of every command through the state machine: exactly once, its checks, its answer. The
// files *_commands.cc, txn.cc and policy.cc say what each one does.
//
// Every command takes effect as a whole: first what it ends, then, through serve_touched(), what
// that lets others have. So a release and the grant that follows from it are one slot (M3).
#include "lockcore/locks/lock_table.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/in_place.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/locks/digest.h"
#include "lockcore/locks/lock_table_state.h"
#include "lockcore/locks/refusal.h"
#include "lockcore/locks/validate.h"

namespace holdfast::locks {

using base::EventType;

void Applied::clear() {
  replies.clear();
  opened.clear();
  ended.clear();
  retimed.clear();
}

LockTable::LockTable(const TableLimits& limits) : state_(std::make_unique<State>()) {
  state_->limits = limits;
}
LockTable::~LockTable() = default;
LockTable::LockTable(LockTable&&) noexcept = default;
LockTable& LockTable::operator=(LockTable&&) noexcept = default;

void LockTable::apply(base::Slot slot, const Batch* batch, Applied& out) {
  State& state = *state_;
  HF_ASSERT(slot == state.meta.applied.next());
  state.meta.applied = slot;
  if (batch == nullptr) return;
  // A leader that lags in time must not turn cell time back.
  state.meta.cell_time_ms = std::max(state.meta.cell_time_ms, batch->cell_time_ms);
  if (HF_MUTANT(cell_time_turns_back)) state.meta.cell_time_ms = batch->cell_time_ms;
  state.meta.wall_ms = batch->wall_ms;
  state.level = batch->level;
  state.reach_level(batch->level);
  state.ends_left = batch->level < base::kBoundedWorkLevel ? SIZE_MAX : state.limits.ends_per_batch;
  state.grants_left = state.ends_left;
  state.leases.stop_keeping(state.meta.cell_time_ms);
  state.end_delays(out);
  for (const Command& command : batch->commands) state.apply(command, out);
  state.meta.event_digest = state.events.complete(state.meta.event_digest);
}

void LockTable::State::reach_level(base::FeatureLevel reached) {
  if (meta.has_level_5 || reached < base::kPermitNumbersLevel) return;
  meta.has_level_5 = true;
  number_all_permits();
  end_forbidden_min_holds();
}

const base::Config& LockTable::config() const {
  return state_->config;
}

// -- exactly once ---------------------------------------------------------------------------------

namespace {

void reply(const OpId& op, const Answer& answer, Applied& out) {
  base::append_result(out.replies, [&] { return Reply{op.client, op.number, answer}; });
}

}  // namespace

void LockTable::State::apply(const Command& command, Applied& out) {
  const OpId& op = command.op;
  if (auto error = validate_op(command)) return reply(op, std::move(*error), out);
  if (!op.client) return apply_unnumbered(command, out);

  Client* client = clients.find(op.client);
  if (client == nullptr) return reply(op, unknown_client(op.client), out);
  if (auto error = refuse_stranger(*client, command.by)) return reply(op, std::move(*error), out);
  clients.set_principal(*client, command.by);
  clients.touch(*client, meta.cell_time_ms);
  // A client that has reached its limits must be able to get out of them.
  const size_t scale = traits_of(command.body).effect == Effect::kGivesBack ? 2 : 1;
  auto refused = clients.acknowledge(*client, op, scale * base::kMaxAckRangesPerClient, given_up_);
  // The client says that it has the answer of an acquire that still waits. It contradicts itself;
  // left alone, the wait would end in a grant that nobody knows of.
  for (Claim* waiter : given_up_) {
    give_up(*waiter, "abandoned", "its client says that it has the answer", out);
  }
  given_up_.clear();
  serve_touched(out);

  switch (clients.state(*client, op.number)) {
    case OpState::kSettled:
      if (HF_MUTANT(late_copy_acts)) break;
      return reply(op, already_answered(op.number), out);
    case OpState::kAnswered:
      if (HF_MUTANT(retry_acts_again)) break;
      return reply(op, *clients.kept_answer(*client, op.number), out);
    case OpState::kWaiting: return;  // a copy of a waiting acquire: the answer will be for both
    case OpState::kUnknownClient:
    case OpState::kNew: break;
  }
  if (!refused && std::holds_alternative<Txn>(command.body)) refused = refuse_answer(*client);
  const size_t most = scale * base::kMaxAnswersPerClient;
  if (!refused && client->ops.size() >= most) {
    refused = exhausted("answersPerClient", most,
                        "client " + std::to_string(op.client.value) +
                            " has too many operations whose answers it hasn't confirmed");
  }
  if (!refused && clients.op_count() >= scale * limits.answers) {
    refused = exhausted("answers", limits.answers,
                        "the cell keeps too many answers that clients haven't confirmed");
  }
  // Not recorded: the same number may be sent again.
  if (refused) return reply(op, std::move(*refused), out);
  const auto* acquire = std::get_if<Acquire>(&command.body);
  if (acquire == nullptr || acquire->opened_by == 0) return apply_new(*client, command, out);
  apply_behind_open(*client, command, out);
}

// The open may have failed, may come later, or its answer may be confirmed and gone. Then nothing
// is recorded, so that a copy with the lease's id can take effect.
void LockTable::State::apply_behind_open(Client& client, Command command, Applied& out) {
  auto& acquire = std::get<Acquire>(command.body);
  const Answer* answer = clients.kept_answer(client, std::exchange(acquire.opened_by, 0));
  const auto* opened = answer != nullptr ? std::get_if<LeaseOpened>(answer) : nullptr;
  if (opened == nullptr) {
    const base::Error unknown{base::ErrorCode::kUnavailable,
                              "that open has no lease now; send the acquire with the lease's id",
                              {}};
    return reply(command.op, unknown, out);
  }
  acquire.lease = opened->lease;
  apply_new(client, command, out);
}

// An answer to a transaction may be large, and is kept until the client says that it has it.
std::optional<base::Error> LockTable::State::refuse_answer(const Client& client) const {
  if (client.answer_bytes >= base::kMaxAnswerBytesPerClient) {
    return exhausted("answerBytesPerClient", base::kMaxAnswerBytesPerClient,
                     "client " + std::to_string(client.row.id.value) +
                         " has too much in answers that it hasn't confirmed");
  }
  if (clients.answer_bytes() >= base::kMaxAnswerBytes) {
    return exhausted("answerBytes", base::kMaxAnswerBytes,
                     "the cell keeps too much in answers that clients haven't confirmed");
  }
  return std::nullopt;
}

std::optional<Answer> LockTable::State::check_and_execute(const Command& command, Applied& out) {
  if (auto error = validate_body(command)) return std::move(*error);
  if (auto refusal = refuse_caller(command)) {
    note_refusal(command.by, *refusal);
    return std::move(*refusal);
  }
  caller_ = &command.by;
  std::optional<Answer> answer =
      std::visit([&](const auto& body) { return execute(command.op, body, out); }, command.body);
  caller_ = nullptr;
  return answer;
}

void LockTable::State::apply_new(Client& client, const Command& command, Applied& out) {
  const OpId& op = command.op;
  if (std::optional<Answer> answer = check_and_execute(command, out)) {
    const bool gone = std::holds_alternative<ForgetClient>(command.body);
    reply(op, gone ? *answer : clients.keep_answer(client, op.number, std::move(*answer)), out);
  }
  // After the command's own answer, so that replies come in the order of what they tell.
  serve_touched(out);
}

void LockTable::State::apply_unnumbered(const Command& command, Applied& out) {
  std::optional<Answer> answer = check_and_execute(command, out);
  if (!answer) return;
  if (const auto* registered = std::get_if<ClientRegistered>(&*answer)) {
    clients.set_principal(*clients.find(registered->client), command.by);
  }
  reply(command.op, *answer, out);
}

// -- clients --------------------------------------------------------------------------------------

std::optional<Answer> LockTable::State::execute(const OpId&, const RegisterClient& body, Applied&) {
  if (body.ticket && (body.decided != meta.leader || clients.find(body.ticket) != nullptr)) {
    return std::nullopt;
  }
  clients.drop_idle(meta.cell_time_ms);
  if (clients.size() >= limits.clients) {
    return exhausted("clients", limits.clients, "the cell has no room for more clients");
  }
  const base::Revision revision = advance();
  const base::ClientId id = body.ticket ? body.ticket : base::ClientId{revision.value};
  const uint64_t ttl_ms = body.ttl_ms == 0 ? base::kClientTtlMs : body.ttl_ms;
  clients.add({id, 1, {}, meta.cell_time_ms, ttl_ms});
  return ClientRegistered{id};
}

std::optional<Answer> LockTable::State::execute(const OpId& op, const ForgetClient&, Applied& out) {
  Client& client = *clients.find(op.client);
  std::vector<Claim*> waiting;
  for (const auto& [number, record] : client.ops) {
    if (record.waiting != nullptr) waiting.push_back(record.waiting);
  }
  for (Claim* waiter : waiting) give_up(*waiter, "forgotten", "its client said goodbye", out);
  // Its leases live on: who has a lease's id may use it (`lockctl lease open` does so).
  clients.remove(client);
  return Done{meta.revision};
}

std::optional<Answer> LockTable::State::execute(const OpId& op, const CancelWait& body,
                                                Applied& out) {
  Client& client = *clients.find(op.client);
  switch (clients.state(client, body.target)) {
    case OpState::kNew:
      // A copy of the target may still be under way: settle the number before it arrives.
      if (!HF_MUTANT(cancel_settles_nothing)) {
        clients.keep_answer(client, body.target, wait_cancelled("its client gave it up"));
      }
      return WaitCancelled{};
    case OpState::kWaiting: {
      const Answer cancelled = wait_cancelled("its client gave it up");
      end_wait(*client.ops.find(body.target)->second.waiting, "cancelled", &cancelled, out);
      return WaitCancelled{};
    }
    case OpState::kAnswered: {
      // What has happened has happened: the client learns it from here as well.
      const Answer& answer = *clients.kept_answer(client, body.target);
      if (std::holds_alternative<base::Error>(answer)) return WaitCancelled{};
      return answer;
    }
    case OpState::kUnknownClient:
    case OpState::kSettled: break;
  }
  // The client has the target's answer, by its own words: nothing can be granted any more.
  return WaitCancelled{};
}

// -- what the leader does by itself ---------------------------------------------------------------

std::optional<Answer> LockTable::State::execute(const OpId&, const NewLeader& body, Applied&) {
  meta.leader = body.ballot;
  return std::nullopt;
}

std::optional<Answer> LockTable::State::execute(const OpId&, const AdvanceTime&, Applied& out) {
  clear_ended_leases(out);  // its batch's time has ended the delays
  serve_backlogs(out);
  return std::nullopt;
}

// P9. What was decided while another configuration held does nothing: two changes that were
// decided beside each other, by two leaders, must not add up to one that skips a quorum.
std::optional<Answer> LockTable::State::execute(const OpId&, const Reconfigure& body, Applied&) {
  constexpr base::ConfigVersion kAsFounded{1};
  const base::ConfigVersion current = std::max(meta.config_version, kAsFounded);
  if (body.config.version != current.next()) return std::nullopt;
  config = body.config;
  config.cell = {};
  meta.config_version = config.version;
  config_changed = true;
  reach_level(config.level);
  base::EventRow& event = events.add();
  event.revision = advance();
  event.type = EventType::kMember;
  event.cause = "changed";
  event.at_wall_ms = meta.wall_ms;
  event.at_cell_ms = meta.cell_time_ms;
  event.note = body.note;
  event.owner = event_owner(*caller_);
  return std::nullopt;
}

// -- revisions and events -------------------------------------------------------------------------

base::Revision LockTable::State::advance() {
  meta.revision = meta.revision.next();
  return meta.revision;
}

std::shared_ptr<const base::Owner> LockTable::State::event_owner(const base::Principal& by) {
  if (!by.is_named()) return nullptr;
  base::Owner owner{.proven = by};
  owner.proven.expired = false;
  return std::make_shared<const base::Owner>(std::move(owner));
}

base::EventRow& LockTable::State::log_event(EventType type, base::Revision revision,
                                            const Lease& lease, const char* cause) {
  base::EventRow& event = events.add();
  event.revision = revision;
  event.type = type;
  event.lease = lease.row.id;
  event.owner = lease.row.owner;
  event.cause = cause;
  event.at_wall_ms = meta.wall_ms;
  event.at_cell_ms = meta.cell_time_ms;
  return event;
}

base::EventRow& LockTable::State::log_event(EventType type, base::Revision revision,
                                            const Claim& claim, const char* cause) {
  base::EventRow& event = log_event(type, revision, *claim.lease, cause);
  event.name.append(claim.lock->first);
  if (claim.held) event.token = claim.id;
  event.mode = claim.mode;
  event.permits = claim.permits;
  event.permit_numbers = permit_numbers_of(claim);
  return event;
}

void LockTable::State::log_policy(const base::Principal& by, const std::string& name,
                                  const char* cause, std::string note) {
  base::EventRow& event = events.add();
  event.revision = advance();
  event.type = EventType::kPolicy;
  event.name = name;
  event.cause = cause;
  event.at_wall_ms = meta.wall_ms;
  event.at_cell_ms = meta.cell_time_ms;
  event.note = std::move(note);
  event.owner = event_owner(by);
}

// The cell writes the end of the note. So a caller without a name can't end it with another's.
std::string LockTable::State::with_proven_name(const std::string& note) const {
  const bool says_nothing = !caller_->is_named() && !mimics_proof(note);
  if (!meta.has_level_5 || says_nothing) return note;
  return note + (note.empty() ? "" : " ") + "[proven: " + caller_->name + "]";
}

}  // namespace holdfast::locks
