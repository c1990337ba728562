// Commands and batches as Cap'n Proto messages, and back.
#include <fmt/format.h>

#include "lockcore/base/in_place.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/codec.h"
#include "lockcore/locks/refusal.h"

namespace holdfast::locks {
namespace codec {

// -- writing --------------------------------------------------------------------------------------

namespace {

void put_compare(wire::Compare::Builder out, const Compare& compare) {
  out.setKey(text(compare.key));
  out.setRelation(static_cast<wire::Relation>(compare.relation));
  switch (compare.target) {
    case Compare::Target::kValue: return out.setValue(data(compare.value));
    case Compare::Target::kVersion: return out.setVersion(compare.number);
    case Compare::Target::kRevision: return out.setRevision(compare.number);
    case Compare::Target::kCreate: return out.setCreate(compare.number);
    case Compare::Target::kHolds: return out.setHolds(compare.number);
  }
}

void put_txn_op(wire::TxnOp::Builder out, const TxnOp& op) {
  out.setKey(text(op.key));
  switch (op.kind) {
    case TxnOp::Kind::kGet: return out.setGet();
    case TxnOp::Kind::kDelete: return out.setDelete();
    case TxnOp::Kind::kPut: break;
  }
  auto put = out.initPut();
  put.setValue(data(op.value));
  put.setLease(op.lease.value);
  put.setSequential(op.sequential);
}

}  // namespace

void fill(const OpId& op, wire::OpId::Builder out) {
  out.setClient(op.client.value);
  out.setNumber(op.number);
  out.setLowestUnanswered(op.lowest_unanswered);
  if (op.answered.empty()) return;
  auto answered = out.initAnswered(static_cast<unsigned>(op.answered.size()));
  for (unsigned i = 0; i < answered.size(); ++i) answered.set(i, op.answered[i]);
}

void fill(const OpenLease& body, wire::OpenLease::Builder out) {
  out.setTtlMs(body.ttl_ms);
  out.setLockDelayMs(body.lock_delay_ms);
  out.setSecret(data(body.secret));
  out.setDropOnDisconnect(body.drop_on_disconnect);
  out.setCaller(body.caller.value);
  out.setMinHoldMs(body.min_hold_ms);
  fill_owner(body.owner, out.initOwner());
}

void fill(const AdoptLease& body, wire::AdoptLease::Builder out) {
  out.setLease(body.lease.value);
  out.setSecret(data(body.secret));
  fill_owner(body.owner, out.initOwner());
}

void fill(const Acquire& body, wire::Acquire::Builder out) {
  out.setLease(body.lease.value);
  out.setHolder(body.holder.value);
  out.setAgent(body.agent.value);
  out.setWait(body.wait);
  out.setMaxHoldMs(body.max_hold_ms);
  out.setOpenedBy(body.opened_by);
  if (!body.reason.empty()) out.setReason(text(body.reason));
  if (!body.value.empty()) out.setValue(data(body.value));
  auto locks = out.initLocks(static_cast<unsigned>(body.locks.size()));
  for (unsigned i = 0; i < locks.size(); ++i) {
    const LockRequest& request = body.locks[i];
    auto lock = locks[i];
    lock.setName(text(request.name));
    lock.setMode(static_cast<wire::Mode>(request.mode));
    lock.setPermits(request.permits);
    lock.setCapacity(request.capacity);
    lock.setKind(static_cast<wire::LockKind>(request.kind));
  }
}

void fill(const Release& body, wire::Release::Builder out) {
  out.setLease(body.lease.value);
  out.setLock(text(body.lock));
  out.setToken(body.token.value);
  out.setOverdue(body.overdue);
  if (!body.note.empty()) out.setNote(text(body.note));
}

void fill(const Convert& body, wire::Convert::Builder out) {
  out.setLease(body.lease.value);
  out.setLock(text(body.lock));
  out.setToken(body.token.value);
  out.setMode(static_cast<wire::Mode>(body.mode));
  out.setAgent(body.agent.value);
  out.setWait(body.wait);
}

void fill(const SetHoldValue& body, wire::SetHoldValue::Builder out) {
  out.setLease(body.lease.value);
  out.setLock(text(body.lock));
  out.setToken(body.token.value);
  out.setValue(data(body.value));
}

void fill(const ForceRelease& body, wire::ForceRelease::Builder out) {
  out.setLock(text(body.lock));
  out.setToken(body.token.value);
  if (!body.reason.empty()) out.setReason(text(body.reason));
  if (!body.by.empty()) out.setBy(text(body.by));
  out.setNow(body.now);
}

void fill(const Txn& body, wire::Txn::Builder out) {
  auto compare = out.initCompare(static_cast<unsigned>(body.compare.size()));
  for (unsigned i = 0; i < compare.size(); ++i) put_compare(compare[i], body.compare[i]);
  auto then = out.initThen(static_cast<unsigned>(body.then.size()));
  for (unsigned i = 0; i < then.size(); ++i) put_txn_op(then[i], body.then[i]);
  auto orelse = out.initOrelse(static_cast<unsigned>(body.orelse.size()));
  for (unsigned i = 0; i < orelse.size(); ++i) put_txn_op(orelse[i], body.orelse[i]);
}

void fill(const SetPolicy& body, wire::SetPolicy::Builder out) {
  out.setKind(static_cast<wire::PolicyKind>(body.key.kind));
  out.setName(text(body.key.name));
  out.setEnd(body.end);
  fill_limits(body.limits, out.initLimits());
  if (!body.reason.empty()) out.setReason(text(body.reason));
  if (!body.by.empty()) out.setBy(text(body.by));
}

namespace {

void put_body(wire::Command::Builder out, const OpenLease& body) {
  fill(body, out.initOpenLease());
}
void put_body(wire::Command::Builder out, const AdoptLease& body) {
  fill(body, out.initAdoptLease());
}
void put_body(wire::Command::Builder out, const Acquire& body) {
  fill(body, out.initAcquire());
}
void put_body(wire::Command::Builder out, const Release& body) {
  fill(body, out.initRelease());
}
void put_body(wire::Command::Builder out, const Convert& body) {
  fill(body, out.initConvert());
}
void put_body(wire::Command::Builder out, const SetHoldValue& body) {
  fill(body, out.initSetHoldValue());
}
void put_body(wire::Command::Builder out, const ForceRelease& body) {
  fill(body, out.initForceRelease());
}
void put_body(wire::Command::Builder out, const Txn& body) {
  fill(body, out.initTxn());
}
void put_body(wire::Command::Builder out, const SetPolicy& body) {
  fill(body, out.initSetPolicy());
}
void put_body(wire::Command::Builder out, const RegisterClient& body) {
  auto to = out.initRegisterClient();
  to.setTtlMs(body.ttl_ms);
  if (!body.ticket) return;
  to.setTicket(body.ticket.value);
  fill_ballot(body.decided, to.initDecided());
}
void put_body(wire::Command::Builder out, const ForgetClient&) {
  out.setForgetClient();
}
void put_body(wire::Command::Builder out, const CloseLease& body) {
  if (body.note.empty()) return out.setCloseLease(body.lease.value);
  auto close = out.initCloseWithNote();
  close.setLease(body.lease.value);
  close.setNote(body.note);
}
void put_body(wire::Command::Builder out, const ExpireLeases& body) {
  auto expire = out.initExpireLeases();
  fill_ballot(body.decided, expire.initDecided());
  auto leases = expire.initLeases(static_cast<unsigned>(body.leases.size()));
  for (unsigned i = 0; i < leases.size(); ++i) leases.set(i, body.leases[i].value);
}
void put_body(wire::Command::Builder out, const CancelWait& body) {
  out.setCancelWait(body.target);
}
void put_body(wire::Command::Builder out, const AdvanceTime& body) {
  fill_ballot(body.decided, out.initAdvanceTime());
}
void put_body(wire::Command::Builder out, const CheckpointLeases& body) {
  auto checkpoint = out.initCheckpointLeases();
  fill_ballot(body.decided, checkpoint.initDecided());
  auto leases = checkpoint.initLeases(static_cast<unsigned>(body.leases.size()));
  for (unsigned i = 0; i < leases.size(); ++i) {
    leases[i].setLease(body.leases[i].lease.value);
    leases[i].setLeftMs(body.leases[i].left_ms);
  }
}
void put_body(wire::Command::Builder out, const NewLeader& body) {
  fill_ballot(body.ballot, out.initNewLeader());
}
void put_body(wire::Command::Builder out, const Reconfigure& body) {
  auto to = out.initReconfigure();
  to.setVersion(body.config.version.value);
  to.setLevel(body.config.level.value);
  if (!body.note.empty()) to.setNote(text(body.note));
  auto members = to.initMembers(static_cast<unsigned>(body.config.members.size()));
  for (unsigned i = 0; i < members.size(); ++i) {
    const base::Member& member = body.config.members[i];
    members[i].setId(member.id.value);
    members[i].setIncarnation(member.incarnation.value);
    members[i].setAddress(text(member.address));
    members[i].setVoter(member.voter);
  }
  auto removed = to.initRemoved(static_cast<unsigned>(body.config.removed.size()));
  for (unsigned i = 0; i < removed.size(); ++i) removed.set(i, body.config.removed[i].value);
}
void put_body(wire::Command::Builder out, const SetLeaseTtl& body) {
  auto set = out.initSetLeaseTtl();
  set.setLease(body.lease.value);
  set.setTtlMs(body.ttl_ms);
}
void put_body(wire::Command::Builder out, const ClaimLease& body) {
  auto claim = out.initClaimLease();
  claim.setLease(body.lease.value);
  claim.setSecret(data(body.secret));
}
void put_body(wire::Command::Builder out, const SetCapacity& body) {
  auto set = out.initSetCapacity();
  set.setLock(text(body.lock));
  set.setCapacity(body.capacity);
  set.setReason(text(body.reason));
  set.setBy(text(body.by));
}
void put_body(wire::Command::Builder out, const SetRule& body) {
  auto set = out.initSetRule();
  set.setWho(text(body.key.who));
  set.setPrefix(text(body.key.prefix));
  set.setRight(static_cast<wire::Right>(body.right));
  set.setRemove(body.remove);
}
void put_body(wire::Command::Builder out, const EnableRules& body) {
  out.setEnableRules(body.enable);
}

}  // namespace

void fill_command(const Command& command, wire::Command::Builder out) {
  fill(command.op, out.initOp());
  std::visit([&](const auto& body) { put_body(out, body); }, command.body);
  if (command.by.is_named()) fill_principal(command.by, out.initBy());
}

// -- reading --------------------------------------------------------------------------------------

namespace {

// `last` is the greatest value that this version knows.
template <class Enum, class WireEnum>
Enum get_enum(WireEnum in, Enum last, const char* what) {
  const auto value = static_cast<uint16_t>(in);
  if (value <= static_cast<uint16_t>(last)) return static_cast<Enum>(value);
  throw NotOfThisVersion{fmt::format("{} {} is not known to this version", what, value)};
}

base::Mode get_mode(wire::Mode in) {
  return get_enum(in, base::Mode::kExclusive, "lock mode");
}

void measure(From from, const char* what, size_t count, const char* limit, size_t most) {
  if (from == From::kLog || count <= most) return;
  throw TooMany{exhausted(
      limit, most, fmt::format("{} {} are too many: at most {} fit one call", count, what, most))};
}

base::Ballot get_ballot(wire::Ballot::Reader in) {
  return {in.getRound(), base::NodeId{in.getNode()}};
}

ExpireLeases get_expire(wire::Command::ExpireLeases::Reader in) {
  ExpireLeases body{get_ballot(in.getDecided()), {}};
  const auto leases = in.getLeases();
  body.leases.reserve(leases.size());
  for (uint64_t lease : leases) body.leases.push_back(base::LeaseId{lease});
  return body;
}

Reconfigure get_reconfigure(wire::Reconfigure::Reader in) {
  Reconfigure body;
  body.config.version = {in.getVersion()};
  body.config.level = {in.getLevel()};
  body.note = get_text(in.getNote());
  for (const auto& member : in.getMembers()) {
    body.config.members.push_back({{member.getId()},
                                   {member.getIncarnation()},
                                   get_text(member.getAddress()),
                                   member.getVoter()});
  }
  for (const uint64_t removed : in.getRemoved()) body.config.removed.push_back({removed});
  return body;
}

CheckpointLeases get_checkpoint(wire::CheckpointLeases::Reader in) {
  CheckpointLeases body{get_ballot(in.getDecided()), {}};
  for (const auto& lease : in.getLeases()) {
    body.leases.push_back({base::LeaseId{lease.getLease()}, lease.getLeftMs()});
  }
  return body;
}

Compare get_compare(wire::Compare::Reader in) {
  using Target = Compare::Target;
  Compare compare{
      get_text(in.getKey()), {}, get_enum(in.getRelation(), Relation::kGreater, "relation"), 0, {}};
  const auto of = [&compare](Target target, uint64_t number) {
    compare.target = target;
    compare.number = number;
    return compare;
  };
  switch (in.which()) {
    case wire::Compare::VALUE:
      compare.target = Target::kValue;
      compare.value = get_data(in.getValue());
      return compare;
    case wire::Compare::VERSION: return of(Target::kVersion, in.getVersion());
    case wire::Compare::REVISION: return of(Target::kRevision, in.getRevision());
    case wire::Compare::CREATE: return of(Target::kCreate, in.getCreate());
    case wire::Compare::HOLDS: return of(Target::kHolds, in.getHolds());
  }
  throw NotOfThisVersion{"a compare is of a kind that is not known"};
}

TxnOp get_txn_op(wire::TxnOp::Reader in) {
  TxnOp op;
  op.key = get_text(in.getKey());
  switch (in.which()) {
    case wire::TxnOp::GET: op.kind = TxnOp::Kind::kGet; return op;
    case wire::TxnOp::DELETE: op.kind = TxnOp::Kind::kDelete; return op;
    case wire::TxnOp::PUT: {
      const auto put = in.getPut();
      op.kind = TxnOp::Kind::kPut;
      op.value = get_data(put.getValue());
      op.lease = {put.getLease()};
      op.sequential = put.getSequential();
      return op;
    }
  }
  throw NotOfThisVersion{"an operation of a transaction is of a kind that is not known"};
}

}  // namespace

OpId read(wire::OpId::Reader in, From from) {
  OpId op{base::ClientId{in.getClient()}, in.getNumber(), in.getLowestUnanswered(), {}};
  if (!in.hasAnswered()) return op;
  const auto answered = in.getAnswered();
  measure(from, "answered numbers", answered.size(), "answersPerClient",
          base::kMaxAnswersPerClient);
  op.answered.reserve(answered.size());
  for (const uint64_t number : answered) op.answered.push_back(number);
  return op;
}

OpenLease read(wire::OpenLease::Reader in) {
  return {.ttl_ms = in.getTtlMs(),
          .lock_delay_ms = in.getLockDelayMs(),
          .secret = get_data(in.getSecret()),
          .owner = read_owner(in.getOwner()),
          .drop_on_disconnect = in.getDropOnDisconnect(),
          .caller = {in.getCaller()},
          .min_hold_ms = in.getMinHoldMs()};
}

AdoptLease read(wire::AdoptLease::Reader in) {
  return {{in.getLease()}, get_data(in.getSecret()), read_owner(in.getOwner())};
}

Acquire read(wire::Acquire::Reader in, From from) {
  const auto locks = in.getLocks();
  measure(from, "locks", locks.size(), "locksPerAcquire", base::kMaxLocksPerAcquire);
  Acquire body{.lease = {in.getLease()},
               .holder = {in.getHolder()},
               .agent = {in.getAgent()},
               .locks = {},
               .wait = in.getWait(),
               .reason = in.hasReason() ? get_text(in.getReason()) : std::string(),
               .value = in.hasValue() ? get_data(in.getValue()) : std::string(),
               .max_hold_ms = in.getMaxHoldMs(),
               .opened_by = in.getOpenedBy()};
  body.locks.reserve(locks.size());
  for (const auto& lock : locks) {
    base::append_result(body.locks, [&] {
      return LockRequest{get_text(lock.getName()), get_mode(lock.getMode()), lock.getPermits(),
                         lock.getCapacity(),
                         get_enum(lock.getKind(), base::LockKind::kElection, "lock kind")};
    });
  }
  return body;
}

Release read(wire::Release::Reader in) {
  return {{in.getLease()},
          get_text(in.getLock()),
          {in.getToken()},
          in.getOverdue(),
          in.hasNote() ? get_text(in.getNote()) : std::string()};
}

Convert read(wire::Convert::Reader in) {
  return {base::LeaseId{in.getLease()}, get_text(in.getLock()),       base::Token{in.getToken()},
          get_mode(in.getMode()),       base::AgentId{in.getAgent()}, in.getWait()};
}

SetHoldValue read(wire::SetHoldValue::Reader in) {
  return {base::LeaseId{in.getLease()}, get_text(in.getLock()), base::Token{in.getToken()},
          get_data(in.getValue())};
}

ForceRelease read(wire::ForceRelease::Reader in) {
  return {get_text(in.getLock()), base::Token{in.getToken()}, get_text(in.getReason()),
          get_text(in.getBy()), in.getNow()};
}

Txn read(wire::Txn::Reader in, From from) {
  const auto compares = in.getCompare();
  const auto then = in.getThen();
  const auto orelse = in.getOrelse();
  measure(from, "compares and operations", size_t{compares.size()} + then.size() + orelse.size(),
          "txnOperations", base::kMaxTxnOps);
  Txn body;
  for (const auto& compare : compares) body.compare.push_back(get_compare(compare));
  for (const auto& op : then) body.then.push_back(get_txn_op(op));
  for (const auto& op : orelse) body.orelse.push_back(get_txn_op(op));
  return body;
}

SetPolicy read(wire::SetPolicy::Reader in) {
  const auto kind = get_enum(in.getKind(), base::PolicyKind::kOwnerQuota, "policy kind");
  return {{kind, get_text(in.getName())},
          in.getEnd(),
          read_limits(in.getLimits()),
          get_text(in.getReason()),
          get_text(in.getBy())};
}

namespace {

RegisterClient get_register(wire::RegisterClient::Reader in, From from) {
  if (from != From::kLog) return {in.getTtlMs()};
  return {in.getTtlMs(), {in.getTicket()}, get_ballot(in.getDecided())};
}

SetCapacity get_capacity(wire::SetCapacity::Reader in) {
  return {get_text(in.getLock()), in.getCapacity(), get_text(in.getReason()), get_text(in.getBy())};
}

SetRule get_rule(wire::SetRule::Reader in) {
  return {{get_text(in.getPrefix()), get_text(in.getWho())},
          get_enum(in.getRight(), base::Right::kAdmin, "right"),
          in.getRemove()};
}

template <class Read>
Body body_from(Read read_it) {
  return Body(std::in_place_type<decltype(read_it())>, base::ResultOf<Read>{read_it});
}

// The switch has no default, so the compiler names a command of the schema that is missing here.
// The leader's own commands have long lists, and no client may send them: they stay unread then.
#pragma GCC diagnostic error "-Wswitch"
Body get_body(wire::Command::Reader in, From from) {
  using Wire = wire::Command;
  const bool of_log = from == From::kLog;
  switch (in.which()) {
    case Wire::REGISTER_CLIENT: return get_register(in.getRegisterClient(), from);
    case Wire::FORGET_CLIENT: return ForgetClient{};
    case Wire::CANCEL_WAIT: return CancelWait{in.getCancelWait()};
    case Wire::OPEN_LEASE: return read(in.getOpenLease());
    case Wire::ADOPT_LEASE: return read(in.getAdoptLease());
    case Wire::CLAIM_LEASE:
      return ClaimLease{{in.getClaimLease().getLease()}, get_data(in.getClaimLease().getSecret())};
    case Wire::SET_LEASE_TTL:
      return SetLeaseTtl{{in.getSetLeaseTtl().getLease()}, in.getSetLeaseTtl().getTtlMs()};
    case Wire::CLOSE_LEASE: return CloseLease{base::LeaseId{in.getCloseLease()}};
    case Wire::CLOSE_WITH_NOTE:
      return CloseLease{{in.getCloseWithNote().getLease()},
                        get_text(in.getCloseWithNote().getNote())};
    case Wire::ACQUIRE: return body_from([&] { return read(in.getAcquire(), from); });
    case Wire::RELEASE: return body_from([&] { return read(in.getRelease()); });
    case Wire::CONVERT: return read(in.getConvert());
    case Wire::SET_HOLD_VALUE: return read(in.getSetHoldValue());
    case Wire::TXN: return read(in.getTxn(), from);
    case Wire::FORCE_RELEASE: return read(in.getForceRelease());
    case Wire::SET_POLICY: return read(in.getSetPolicy());
    case Wire::SET_CAPACITY: return get_capacity(in.getSetCapacity());
    case Wire::SET_RULE: return get_rule(in.getSetRule());
    case Wire::ENABLE_RULES: return EnableRules{in.getEnableRules()};
    case Wire::NEW_LEADER: return NewLeader{get_ballot(in.getNewLeader())};
    case Wire::ADVANCE_TIME: return AdvanceTime{get_ballot(in.getAdvanceTime())};
    case Wire::EXPIRE_LEASES: return of_log ? get_expire(in.getExpireLeases()) : ExpireLeases{};
    case Wire::CHECKPOINT_LEASES:
      return of_log ? get_checkpoint(in.getCheckpointLeases()) : CheckpointLeases{};
    case Wire::RECONFIGURE: return of_log ? get_reconfigure(in.getReconfigure()) : Reconfigure{};
  }
  // M2: a node stops at a command that it doesn't know. To skip it would be to diverge.
  throw NotOfThisVersion{fmt::format("command kind {} is not known to this version",
                                     static_cast<uint16_t>(in.which()))};
}

void require_level(const char* what, base::FeatureLevel needed, base::FeatureLevel known) {
  if (needed <= known) return;
  throw NotOfThisVersion{std::string(what) + " of feature level " + std::to_string(needed.value) +
                         " is not known to this version, which knows " +
                         std::to_string(known.value)};
}

Batch get_batch(wire::Batch::Reader in, base::FeatureLevel level) {
  if (in.getVersion() != kBatchVersion) {
    throw NotOfThisVersion{"batch version " + std::to_string(in.getVersion()) +
                           " is not known to this version, which writes " +
                           std::to_string(kBatchVersion)};
  }
  Batch batch{in.getCellTimeMs(), in.getWallMs(), {}, in.getCompare(), {in.getLevel()}};
  const auto commands = in.getCommands();
  if (commands.size() > base::kMaxBatchCommands) {
    throw NotOfThisVersion{"a batch of " + std::to_string(commands.size()) +
                           " commands is larger than any that this version writes"};
  }
  batch.commands.reserve(commands.size());
  for (const auto& command : commands) {
    base::append_result(batch.commands, [&] { return read_command(command, From::kLog); });
    require_level("a command", level_of(batch.commands.back()), level);
  }
  require_level("a batch", batch.level, level);
  return batch;
}

}  // namespace

Command read_command(wire::Command::Reader in, From from) {
  return {read(in.getOp(), from), get_body(in, from),
          from == From::kLog && in.hasBy() ? read_principal(in.getBy()) : base::Principal{}};
}

}  // namespace codec

std::string encode_batch(const Batch& batch) {
  capnp::MallocMessageBuilder message(codec::scratch());
  auto out = message.initRoot<wire::Batch>();
  out.setVersion(kBatchVersion);
  out.setCellTimeMs(batch.cell_time_ms);
  out.setWallMs(batch.wall_ms);
  out.setCompare(batch.compare);
  out.setLevel(static_cast<uint8_t>(batch.level.value));
  auto commands = out.initCommands(static_cast<unsigned>(batch.commands.size()));
  for (unsigned i = 0; i < commands.size(); ++i) {
    codec::fill_command(batch.commands[i], commands[i]);
  }
  return codec::to_bytes(message);
}

std::optional<Batch> decode_batch(std::string_view bytes, std::string& why,
                                  base::FeatureLevel level) {
  if (bytes.size() > base::kMaxPeerMessageBytes) {
    why = "not a batch: " + std::to_string(bytes.size()) + " bytes are more than any has";
    return std::nullopt;
  }
  Batch batch;
  const auto wrong = codec::read_message(bytes, [&](auto& message) {
    batch = codec::get_batch(message.template getRoot<wire::Batch>(), level);
  });
  if (!wrong) return batch;
  why = "not a batch of this version: " + *wrong;
  return std::nullopt;
}

}  // namespace holdfast::locks
