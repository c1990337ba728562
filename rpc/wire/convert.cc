#include "rpc/wire/convert.h"

#include <fmt/format.h>

#include <string>
#include <string_view>
#include <utility>

#include "lockcore/base/limits.h"
#include "lockcore/locks/refusal.h"
#include "rpc/wire/wire_text.h"

namespace holdfast::rpc {

using namespace detail;

namespace {

bool known(wire::Mode mode) {
  return static_cast<uint16_t>(mode) <= static_cast<uint16_t>(base::Mode::kExclusive);
}
bool known(wire::LockKind kind) {
  return static_cast<uint16_t>(kind) <= static_cast<uint16_t>(base::LockKind::kElection);
}

}  // namespace

base::Mode read_mode(wire::Mode mode) {
  return known(mode) ? static_cast<base::Mode>(mode) : base::Mode::kNull;
}

wire::Mode wire_mode(base::Mode mode) {
  return static_cast<wire::Mode>(mode);
}

base::LockKind read_kind(wire::LockKind kind) {
  return known(kind) ? static_cast<base::LockKind>(kind) : base::LockKind::kLock;
}

Read<std::vector<base::LeaseId>> read_leases(capnp::List<uint64_t>::Reader from) {
  if (from.size() > base::kMaxRenewalsPerCall) {
    return locks::exhausted("renewalsPerCall", base::kMaxRenewalsPerCall,
                            fmt::format("{} leases are too many: at most {} fit one call",
                                        from.size(), base::kMaxRenewalsPerCall));
  }
  std::vector<base::LeaseId> leases;
  leases.reserve(from.size());
  for (const uint64_t id : from) leases.push_back({id});
  return leases;
}

locks::Answer read_answer(wire::Answer::Reader from) {
  try {
    return locks::codec::read_answer(from);
  } catch (const locks::codec::NotOfThisVersion& unknown) {
    return base::Error{base::ErrorCode::kUnsupported, unknown.why, {}};
  }
}

base::Owner read_owner(wire::Owner::Reader from) {
  base::Owner owner = locks::codec::read_owner(from);
  if (from.hasProven()) owner.proven = locks::codec::read_principal(from.getProven());
  return owner;
}

locks::PolicyInfo read_policy(wire::PolicyInfo::Reader from) {
  return {{{static_cast<base::PolicyKind>(from.getKind()), text(from.getName())},
           locks::codec::read_limits(from.getLimits()),
           text(from.getReason()),
           text(from.getBy()),
           from.getSinceMs()},
          locks::codec::read_limits(from.getUsed())};
}

void fill_policy(const locks::PolicyInfo& policy, wire::PolicyInfo::Builder to) {
  to.setKind(static_cast<wire::PolicyKind>(policy.row.key.kind));
  to.setName(text(policy.row.key.name));
  locks::codec::fill_limits(policy.row.limits, to.initLimits());
  locks::codec::fill_limits(policy.used, to.initUsed());
  to.setReason(text(policy.row.reason));
  to.setBy(text(policy.row.by));
  to.setSinceMs(policy.row.since_wall_ms);
}

void fill_rule(const base::RuleRow& rule, wire::RuleInfo::Builder to) {
  to.setPrefix(text(rule.key.prefix));
  to.setWho(text(rule.key.who));
  to.setRight(static_cast<wire::Right>(rule.right));
  to.setBy(text(rule.by));
  to.setSinceMs(rule.since_wall_ms);
}

base::RuleRow read_rule(wire::RuleInfo::Reader from) {
  const auto right = std::min(static_cast<base::Right>(from.getRight()), base::Right::kAdmin);
  return {
      {text(from.getPrefix()), text(from.getWho())}, right, text(from.getBy()), from.getSinceMs()};
}

// -- what is told about locks and leases ----------------------------------------------------------

void fill_lock(const locks::LockInfo& lock, wire::LockInfo::Builder to) {
  to.setName(text(lock.name));
  to.setKind(static_cast<wire::LockKind>(lock.kind));
  to.setMode(wire_mode(lock.mode));
  to.setCapacity(lock.capacity);
  to.setRevision(lock.revision.value);
  if (!lock.drain.empty()) to.setDrain(text(lock.drain));
  auto holders = to.initHolders(static_cast<unsigned>(lock.holders.size()));
  for (unsigned i = 0; i < holders.size(); ++i) {
    const locks::HolderInfo& it = lock.holders[i];
    auto out = holders[i];
    out.setLease(it.lease.value);
    out.setHolder(it.holder.value);
    out.setMode(wire_mode(it.mode));
    out.setPermits(it.permits);
    out.setToken(it.token.value);
    out.setAcquiredAtMs(it.acquired_wall_ms);
    out.setReason(text(it.reason));
    if (!it.value.empty()) out.setValue(bytes(it.value));
    if (!it.permit_numbers.empty()) out.setPermitNumbers(locks::codec::numbers(it.permit_numbers));
    out.setKept(it.kept);
    if (it.owner) fill_owner(*it.owner, out.initOwner());
  }
  auto waiters = to.initWaiters(static_cast<unsigned>(lock.waiters.size()));
  for (unsigned i = 0; i < waiters.size(); ++i) {
    const locks::WaiterInfo& it = lock.waiters[i];
    auto out = waiters[i];
    out.setLease(it.lease.value);
    out.setHolder(it.holder.value);
    out.setMode(wire_mode(it.mode));
    out.setPermits(it.permits);
    out.setPosition(it.position);
    out.setWaitingSinceMs(it.since_wall_ms);
    out.setReason(text(it.reason));
    out.setConverts(it.converts.value);
    if (it.owner) fill_owner(*it.owner, out.initOwner());
  }
}

void fill_lease(const locks::LeaseInfo& lease, int64_t remaining_ms, wire::LeaseInfo::Builder to) {
  to.setLease(lease.lease.value);
  to.setTtlMs(lease.ttl_ms);
  to.setRemainingMs(remaining_ms);
  to.setLockDelayMs(lease.lock_delay_ms);
  to.setOpenedAtMs(lease.opened_wall_ms);
  if (lease.owner) fill_owner(*lease.owner, to.initOwner());
  to.setWaits(lease.waits);
  auto holds = to.initHolds(static_cast<unsigned>(lease.holds.size()));
  for (unsigned i = 0; i < holds.size(); ++i) {
    holds[i].setLock(text(lease.holds[i].first));
    holds[i].setToken(lease.holds[i].second.value);
  }
}

// -- how much it takes ----------------------------------------------------------------------------

using locks::text_bytes;

size_t wire_bytes(const std::shared_ptr<const base::Owner>& owner) {
  constexpr size_t kStruct = 72;
  if (!owner) return 0;
  size_t bytes = kStruct + text_bytes(owner->host) + text_bytes(owner->boot_id) +
                 text_bytes(owner->program) + text_bytes(owner->user) + text_bytes(owner->reason) +
                 text_bytes(owner->version);
  return bytes + locks::principal_bytes(owner->proven);
}

size_t wire_bytes(const base::KeyRow& key) {
  return 80 + key.key.size() + key.value.size();
}

size_t wire_bytes(const locks::LockInfo& lock) {
  constexpr size_t kStruct = 88;  // of a lock, a holder, a waiter: data and pointers, at most
  size_t bytes = kStruct + 16 + text_bytes(lock.name);
  const auto add = [&](const auto& it) {
    bytes += kStruct + text_bytes(it.reason) + wire_bytes(it.owner);
  };
  for (const auto& holder : lock.holders) {
    add(holder);
    bytes += text_bytes(holder.value) + 16 + holder.permit_numbers.size() * sizeof(uint32_t);
  }
  for (const auto& waiter : lock.waiters) add(waiter);
  return bytes;
}

size_t wire_bytes(const locks::LeaseInfo& lease) {
  constexpr size_t kStruct = 80;  // eight words of data, two pointers
  constexpr size_t kHold = 16;
  size_t bytes = kStruct + 8 + wire_bytes(lease.owner);
  for (const auto& hold : lease.holds) bytes += kHold + text_bytes(hold.first);
  return bytes;
}

}  // namespace holdfast::rpc
