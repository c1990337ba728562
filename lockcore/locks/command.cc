// What can be said of a command without the state: whether it is acceptable, how large it is, and
// which feature level it needs.
#include "lockcore/locks/command.h"

#include <fmt/format.h>

#include <algorithm>

#include "lockcore/base/limits.h"
#include "lockcore/locks/refusal.h"

namespace holdfast::locks {

HF_DEFINE_VALUE(Body);

namespace {

// One request can't wait for itself, and one answer has one token for each name.
Refusal check_distinct(const std::vector<LockRequest>& locks) {
  if (locks.size() == 1) return std::nullopt;
  std::vector<std::string_view> names;
  names.reserve(locks.size());
  for (const LockRequest& lock : locks) names.push_back(lock.name);
  std::sort(names.begin(), names.end());
  const auto twice = std::adjacent_find(names.begin(), names.end());
  if (twice == names.end()) return std::nullopt;
  return invalid("an acquire names lock \"" + std::string(*twice) + "\" twice");
}

Refusal check_cancel(const OpId& op, const CancelWait& body) {
  // A client numbers its cancel after what it cancels. A cancel of itself, or of a number to come,
  // would settle numbers that the client is going to use.
  if (body.target != 0 && body.target < op.number) return std::nullopt;
  return invalid(
      fmt::format("operation {} can't cancel {}: only an earlier number", op.number, body.target));
}

Refusal check_key(const TxnOp& op) {
  if (op.kind == TxnOp::Kind::kPut && op.sequential) {
    return validate_name(op.key + std::string(base::kSequenceDigits, '0'));
  }
  return validate_name(op.key);
}

// Each key of a branch is named once: what happens to it doesn't depend on an order.
Refusal check_branch(const std::vector<TxnOp>& ops, size_t& bytes) {
  std::vector<std::string_view> keys;
  keys.reserve(ops.size());
  for (const TxnOp& op : ops) {
    if (auto error = check_key(op)) return error;
    if (auto error = validate_value(op.value)) return error;
    if (!op.sequential) keys.push_back(op.key);
    bytes += op.key.size() + op.value.size();
  }
  std::sort(keys.begin(), keys.end());
  const auto twice = std::adjacent_find(keys.begin(), keys.end());
  if (twice == keys.end()) return std::nullopt;
  return invalid("a transaction names key \"" + std::string(*twice) + "\" twice in one branch");
}

Refusal check_compare(const Compare& compare) {
  if (auto error = validate_name(compare.key)) return error;
  if (compare.target != Compare::Target::kHolds) return std::nullopt;
  if (compare.number == 0) return invalid("a token is missing: 0 holds no lock");
  if (compare.relation == Relation::kEqual || compare.relation == Relation::kNotEqual) {
    return std::nullopt;
  }
  return invalid("whether a token holds lock \"" + compare.key +
                 "\" can be compared by == and != alone");
}

// Far above what a client can count to; arithmetic on numbers stays clear of the end.
constexpr uint64_t kMaxNumber = 1ull << 62;

// Bounds on what the fixed parts of a message take, with some room for fields to come.
constexpr size_t kCommandOverhead = 200;
constexpr size_t kLockOverhead = 48;
constexpr size_t kTxnOpOverhead = 48;

// From this level on the log says who sent such a command.
FeatureLevel level_of_names(const Body& body) {
  return std::holds_alternative<Reconfigure>(body) ? base::kPermitNumbersLevel : kRulesLevel;
}

size_t owner_bytes(const base::Owner& o) {
  return text_bytes(o.host) + text_bytes(o.boot_id) + text_bytes(o.program) + text_bytes(o.user) +
         text_bytes(o.reason) + text_bytes(o.version);
}

}  // namespace

// -- the longer checks and sizes of single commands -----------------------------------------------

Refusal RegisterClient::check() const {
  if (ticket && ticket.value / base::kFirstTicket != 1) return invalid("this id is no ticket");
  return ttl_ms == 0 ? Refusal() : validate_ttl("client's TTL", ttl_ms);
}

Refusal OpenLease::check() const {
  return first_of(ttl_ms == 0 ? Refusal() : validate_ttl("lease's TTL", ttl_ms),
                  validate_range("lock-delay", lock_delay_ms, 0, base::kMaxLockDelayMs),
                  validate_range("minimum hold", min_hold_ms, 0, base::kLongestMinHoldMs),
                  secret.empty() ? Refusal() : validate_secret(secret), validate_owner(owner));
}

size_t OpenLease::bytes() const {
  return 168 + text_bytes(secret) + owner_bytes(owner);
}

FeatureLevel OpenLease::level() const {
  if (min_hold_ms != 0) return kRulesLevel;
  return owner.reason.size() > base::kMaxOwnerFieldBytes ? base::kAdoptionLevel : kFirstLevel;
}

size_t AdoptLease::bytes() const {
  return 160 + text_bytes(secret) + owner_bytes(owner);
}

Refusal LockRequest::check() const {
  if (auto error = validate_name(name)) return error;
  const auto what = [this] { return std::string(base::kind_name(kind)) + " \"" + name + "\""; };
  if (kind == base::LockKind::kSemaphore) {
    if (capacity == 0) {
      return invalid(what() + " has a capacity of 0; it must be at least 1");
    }
    if (permits >= 1 && permits <= capacity) return std::nullopt;
    return invalid(
        fmt::format("{} permits of {} are out of range; 1 to {}, its capacity, are allowed",
                    permits, what(), capacity));
  }
  if (capacity != 0 || permits != 1) {
    return invalid(what() + " has no capacity and one permit; only semaphores have more");
  }
  if (kind == base::LockKind::kElection && mode != base::Mode::kExclusive) {
    return invalid(what() + " has one leader: its mode is exclusive");
  }
  return std::nullopt;
}

Refusal Acquire::check() const {
  if (lease && opened_by != 0) return invalid("an acquire names its lease twice: give one of them");
  if (auto error = opened_by != 0 ? Refusal() : validate_lease(lease)) return error;
  if (locks.empty()) return invalid("an acquire must name a lock");
  if (agent == base::kNoAgent) return invalid("agent 2^64-1 means nobody: give another");
  if (locks.size() > base::kMaxLocksPerAcquire) {
    return exhausted("locksPerAcquire", base::kMaxLocksPerAcquire,
                     fmt::format("an acquire names {} locks", locks.size()));
  }
  for (const LockRequest& lock : locks) {
    if (auto error = lock.check()) return error;
  }
  if (locks.size() > 1) {
    if (auto error = check_distinct(locks)) return error;
  }
  if (!value.empty() && locks.size() > 1) {
    return invalid("a value is for the holder of one lock; set it on each hold afterwards");
  }
  return first_of(validate_value(value), validate_reason(reason),
                  validate_range("maximum hold", max_hold_ms, 0, base::kLongestMaxHoldMs));
}

size_t Acquire::bytes() const {
  size_t size = 88 + text_bytes(reason) + text_bytes(value);
  for (const LockRequest& lock : locks) size += kLockOverhead + text_bytes(lock.name);
  return size;
}

Refusal Txn::check() const {
  const size_t count = compare.size() + then.size() + orelse.size();
  if (count == 0) return invalid("a transaction must compare or do something");
  if (count > base::kMaxTxnOps) {
    return exhausted("txnOperations", base::kMaxTxnOps,
                     fmt::format("a transaction has {} compares and operations", count));
  }
  size_t size = 0;
  for (const Compare& each : compare) {
    if (auto error = check_compare(each)) return error;
    if (auto error = validate_value(each.value)) return error;
    size += each.key.size() + each.value.size();
  }
  if (auto error = check_branch(then, size)) return error;
  if (auto error = check_branch(orelse, size)) return error;
  if (size <= base::kMaxTxnBytes) return std::nullopt;
  return exhausted("txnBytes", base::kMaxTxnBytes,
                   fmt::format("a transaction's keys and values have {} bytes", size));
}

size_t Txn::bytes() const {
  size_t size = 64;
  for (const Compare& each : compare) {
    size += kTxnOpOverhead + text_bytes(each.key) + text_bytes(each.value);
  }
  for (const auto* branch : {&then, &orelse}) {
    for (const TxnOp& op : *branch) {
      size += kTxnOpOverhead + text_bytes(op.key) + text_bytes(op.value);
    }
  }
  return size;
}

Refusal ForceRelease::check() const {
  if (!token) return invalid("a token is missing: that of the hold to be ended, as it was seen");
  if (reason.empty()) return invalid("a reason is missing: it is recorded with the release");
  if (auto error = validate_text("reason", reason, base::kMaxReasonBytes)) return error;
  if (auto error = validate_text("name of who forces", by, base::kMaxReasonBytes)) return error;
  return validate_name(lock);
}

Refusal SetPolicy::check() const {
  const bool is_prefix = key.kind != base::PolicyKind::kOwnerQuota;
  if (auto error =
          validate_text(is_prefix ? "prefix" : "owner's user", key.name, base::kMaxNameBytes)) {
    return error;
  }
  if (auto error = validate_text("name of who sets it", by, base::kMaxReasonBytes)) {
    return error;
  }
  if (auto error = validate_text("reason", reason, base::kMaxReasonBytes)) return error;
  if (end) return std::nullopt;
  if (reason.empty()) return invalid("a reason is missing: it is shown to those who wait");
  const bool has_limits = limits != base::QuotaLimits{};
  if (key.kind == base::PolicyKind::kDrain) {
    return has_limits ? Refusal(invalid("a drain has no limits; a quota has")) : std::nullopt;
  }
  if (!has_limits) return invalid("a quota limits something: leases, locks, waiters or bytes");
  if (!is_prefix || limits.leases == 0) return std::nullopt;
  return invalid("leases have no names: only an owner's quota can limit them");
}

Refusal ExpireLeases::check() const {
  if (leases.size() <= base::kMaxExpirationsPerCommand) return std::nullopt;
  return exhausted("expirationsPerCommand", base::kMaxExpirationsPerCommand,
                   "too many leases end in one command");
}

Refusal CheckpointLeases::check() const {
  if (leases.size() > base::kMaxCheckpointsPerCommand) {
    return exhausted("checkpointsPerCommand", base::kMaxCheckpointsPerCommand,
                     "too many leases are checkpointed in one command");
  }
  return validate_decision(decided);
}

Refusal Reconfigure::check() const {
  if (config.version < base::ConfigVersion{2}) return invalid("a cell is founded with version 1");
  if (config.voters() == 0) return invalid("a cell must have a voter");
  if (config.voters() > base::kMaxCellVoters || config.members.size() > base::kMaxMembers ||
      config.removed.size() > base::kMaxRemovedMembers) {
    return invalid(fmt::format("a cell has at most {} voters, {} members and {} former members",
                               base::kMaxCellVoters, base::kMaxMembers, base::kMaxRemovedMembers));
  }
  base::NodeId last;
  for (const base::Member& member : config.members) {
    if (member.id <= last) return invalid("members are listed by their ids, each once");
    last = member.id;
    if (config.has_removed(member.id)) return invalid("a former member's id is used again");
    if (member.voter && !member.incarnation) return invalid("a voter must have come before");
    if (member.address.empty()) return invalid("a member must have an address");
    if (auto error = validate_text("address", member.address, base::kMaxAddressBytes)) return error;
  }
  return validate_text("note", note, base::kMaxReasonBytes);
}

size_t Reconfigure::bytes() const {
  size_t size = 48 + text_bytes(note) + config.removed.size() * 8;
  for (const base::Member& member : config.members) size += 40 + text_bytes(member.address);
  return size;
}

// -- any command ----------------------------------------------------------------------------------

const Traits& traits_of(const Body& body) {
  return std::visit([](const auto& each) -> const Traits& { return each.kTraits; }, body);
}

Refusal validate_op(const Command& command) {
  const OpId& op = command.op;
  const Sender sender = traits_of(command.body).sender;
  if (sender == Sender::kCell) {
    if (!op.client) return std::nullopt;
    return base::Error{
        base::ErrorCode::kPermissionDenied, "only the cell itself may send this command", {}};
  }
  if (sender == Sender::kNewClient) {
    if (!op.client) return std::nullopt;
    return invalid("a client that has an id can't register under it");
  }
  if (!op.client) return invalid("a client id is missing; register first");
  if (op.number == 0) return invalid("an operation's number is missing; they count from 1");
  if (op.lowest_unanswered > op.number) {
    return invalid(
        fmt::format("operation {} says that {} is the lowest unanswered; "
                    "it can't be above the operation itself",
                    op.number, op.lowest_unanswered));
  }
  if (op.number > kMaxNumber) return invalid("an operation's number is absurdly large");
  if (op.answered.size() > base::kMaxAckRangesPerClient) {
    return exhausted("ackRangesPerClient", base::kMaxAckRangesPerClient,
                     "too many answered numbers come with one operation");
  }
  for (uint64_t number : op.answered) {
    if (number == op.number || number > kMaxNumber) {
      return invalid(
          fmt::format("operation {} says that {} was answered, which can't be", op.number, number));
    }
  }
  return std::nullopt;
}

Refusal validate_body(const Command& command) {
  if (const auto* cancel = std::get_if<CancelWait>(&command.body)) {
    return check_cancel(command.op, *cancel);
  }
  return std::visit([](const auto& body) { return body.check(); }, command.body);
}

Refusal validate(const Command& command) {
  if (auto error = validate_op(command)) return error;
  return validate_body(command);
}

const Reconfigure* as_reconfigure(const Batch& batch) {
  if (batch.commands.size() != 1) return nullptr;
  return std::get_if<Reconfigure>(&batch.commands.front().body);
}

bool has_reconfigure(const Batch& batch) {
  return std::ranges::any_of(batch.commands, [](const Command& command) {
    return std::holds_alternative<Reconfigure>(command.body);
  });
}

FeatureLevel required_level(const Body& body) {
  const auto level_of_fields = [](const auto& each) {
    if constexpr (requires { each.level(); }) return each.level();
    return kFirstLevel;
  };
  return std::max(traits_of(body).level, std::visit(level_of_fields, body));
}

FeatureLevel level_of(const Command& command) {
  const auto level_of_extras = [](const auto& each) {
    if constexpr (requires { each.extras_level(); }) return each.extras_level();
    return kFirstLevel;
  };
  return std::max({required_level(command.body), std::visit(level_of_extras, command.body),
                   command.by.is_named() ? level_of_names(command.body) : kFirstLevel});
}

void leave_out_extras(Command& command, FeatureLevel level) {
  if (level < level_of_names(command.body)) command.by = {};
  const auto leave_out = [level](auto& each) {
    if constexpr (requires { each.extras_level(); }) {
      while (each.extras_level() > std::max(level, kFirstLevel)) each.leave_out();
    }
  };
  std::visit(leave_out, command.body);
}

size_t principal_bytes(const base::Principal& principal) {
  if (!principal.is_named()) return 0;
  size_t size = 40 + text_bytes(principal.name) + text_bytes(principal.certificate);
  for (const std::string& group : principal.groups) size += 8 + text_bytes(group);
  return size;
}

size_t command_bytes(const Command& command) {
  return kCommandOverhead + command.op.answered.size() * 8 + principal_bytes(command.by) +
         std::visit([](const auto& body) { return body.bytes(); }, command.body);
}

}  // namespace holdfast::locks
