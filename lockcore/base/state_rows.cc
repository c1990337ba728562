#include "lockcore/base/state_rows.h"

#include "lockcore/base/checksum.h"

namespace holdfast::base {

uint64_t hash_of(const Owner& owner) {
  // A new field doesn't compile until it is named here.
  const auto& [host, pid, boot_id, program, user, reason, version, started_at_ms, proven] = owner;
  uint64_t sum = checksum(&pid, sizeof pid, started_at_ms);
  for (const std::string* field : {&host, &boot_id, &program, &user, &reason, &version}) {
    sum = checksum(*field, sum);
  }
  if (!proven.is_named()) return sum;  // as in releases that know no names
  sum = checksum(proven.name, checksum(proven.certificate, sum));
  for (const std::string& group : proven.groups) sum = checksum(group, sum);
  return sum + (proven.local_admin ? 1 : 0);
}

const char* event_type_name(EventType type) {
  switch (type) {
    case EventType::kGrant: return "grant";
    case EventType::kRelease: return "release";
    case EventType::kExpire: return "expire";
    case EventType::kForce: return "force";
    case EventType::kQueue: return "queue";
    case EventType::kCancel: return "cancel";
    case EventType::kConvert: return "convert";
    case EventType::kDelay: return "delay";
    case EventType::kValue: return "value";
    case EventType::kPut: return "put";
    case EventType::kDelete: return "delete";
    case EventType::kLeaseOpen: return "lease-open";
    case EventType::kLeaseClose: return "lease-close";
    case EventType::kLeaseExpire: return "lease-expire";
    case EventType::kDeadlock: return "deadlock";
    case EventType::kMember: return "member";
    case EventType::kPolicy: return "policy";
  }
  return "unknown";
}

const char* mode_name(Mode mode) {
  switch (mode) {
    case Mode::kNull: return "null";
    case Mode::kConcurrentRead: return "concurrent-read";
    case Mode::kConcurrentWrite: return "concurrent-write";
    case Mode::kShared: return "shared";
    case Mode::kProtectedWrite: return "protected-write";
    case Mode::kExclusive: return "exclusive";
  }
  return "unknown";
}

const char* kind_name(LockKind kind) {
  switch (kind) {
    case LockKind::kLock: return "lock";
    case LockKind::kSemaphore: return "semaphore";
    case LockKind::kElection: return "election";
  }
  return "unknown";
}

const char* policy_name(PolicyKind kind) {
  switch (kind) {
    case PolicyKind::kDrain: return "drain";
    case PolicyKind::kPrefixQuota: return "prefix-quota";
    case PolicyKind::kOwnerQuota: return "owner-quota";
    case PolicyKind::kCapacity: return "capacity";
  }
  return "unknown";
}

const char* right_name(Right right) {
  switch (right) {
    case Right::kNone: return "none";
    case Right::kRead: return "read";
    case Right::kUse: return "use";
    case Right::kAdmin: return "admin";
  }
  return "unknown";
}

}  // namespace holdfast::base
