#include "daemon/http/changes.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "lockcore/base/checksum.h"
#include "lockcore/base/lease_text.h"
#include "lockcore/base/limits.h"
#include "rpc/json/txn.h"

namespace holdfast::daemon::http {
namespace {

using rpc::JsonPlace;

constexpr uint64_t kNumbersPerSeq = uint64_t{1} << 24;
constexpr uint64_t kOpeningNumber = 1;
constexpr base::AgentId kOnlyAgent{1};

// The canonical form of a command: decimal numbers and length-prefixed strings. It doesn't depend
// on the order of the JSON fields, on escapes, or on whether defaults are spelled out.
class Canonical {
 public:
  explicit Canonical(std::string_view kind) { text(kind); }

  template <class Number>
  Canonical& number(Number value) {
    form_.append(std::to_string(static_cast<uint64_t>(value))) += ' ';
    return *this;
  }
  Canonical& text(std::string_view value) {
    number(value.size()).form_ += value;
    return *this;
  }
  // The operation number includes a hash of the command, so that a client that reuses a seq for a
  // different request doesn't get the first request's stored response.
  locks::OpId op(const SessionId& session, uint64_t seq) const {
    const uint64_t lowest = seq * kNumbersPerSeq;
    return {session.client, lowest + base::checksum(form_) % kNumbersPerSeq, lowest, {}};
  }

 private:
  std::string form_;
};

uint64_t seq_of(const JsonPlace& body) {
  return body.required("seq").whole(1, kMaxSeq);
}

// Throws a validation error with the JSON field's name. Limit errors are left to validate().
void check_field(const JsonPlace& place, const locks::Refusal& refusal) {
  if (refusal && refusal->code == base::ErrorCode::kInvalidArgument) place.refuse(refusal->message);
}

std::string text_within(const JsonPlace& place, size_t most_bytes) {
  check_field(place, locks::validate_text("text", place.text(), most_bytes));
  return place.text();
}

std::string name_in(const JsonPlace& place) {
  check_field(place, locks::validate_name(place.text()));
  return place.text();
}

void read_owner(const JsonPlace& place, base::Owner& owner) {
  if (place.is(rpc::JsonValue::Kind::kText)) {
    owner.program = text_within(place, base::kMaxOwnerFieldBytes);
    return;
  }
  place.allow_fields(
      {"host", "pid", "bootId", "program", "user", "reason", "version", "startedAt"});
  const auto read = [&place](std::string_view name, std::string& to, size_t most_bytes) {
    if (const auto field = place.field(name)) to = text_within(*field, most_bytes);
  };
  read("host", owner.host, base::kMaxOwnerFieldBytes);
  read("bootId", owner.boot_id, base::kMaxOwnerFieldBytes);
  read("program", owner.program, base::kMaxOwnerFieldBytes);
  read("user", owner.user, base::kMaxOwnerFieldBytes);
  read("version", owner.version, base::kMaxOwnerFieldBytes);
  read("reason", owner.reason, base::kMaxReasonBytes);
  if (const auto pid = place.field("pid")) owner.pid = pid->whole(0, UINT32_MAX);
  if (const auto started = place.field("startedAt"))
    owner.started_at_ms = started->whole(0, INT64_MAX);
}

template <class Enum>
Enum one_of(const JsonPlace& place, Enum last, const char* (*name_of)(Enum)) {
  std::string names;
  for (int i = 0; i <= static_cast<int>(last); ++i) {
    const char* name = name_of(static_cast<Enum>(i));
    if (place.text() == name) return static_cast<Enum>(i);
    names.append(i == 0 ? "" : ", ") += name;
  }
  place.must_be("one of " + names);
}

locks::LockRequest read_lock_request(const JsonPlace& place) {
  place.allow_fields({"name", "mode", "kind", "permits", "capacity"});
  locks::LockRequest lock{name_in(place.required("name"))};
  if (const auto mode = place.field("mode")) {
    lock.mode = mode->text() == "protected-read"
                    ? base::Mode::kShared
                    : one_of(*mode, base::Mode::kExclusive, base::mode_name);
  }
  if (const auto permits = place.field("permits")) {
    lock.permits = static_cast<uint32_t>(permits->whole(1, UINT32_MAX));
  }
  if (const auto capacity = place.field("capacity")) {
    lock.capacity = static_cast<uint32_t>(capacity->whole(0, UINT32_MAX));
  }
  if (lock.capacity != 0) lock.kind = base::LockKind::kSemaphore;
  if (const auto kind = place.field("kind")) {
    lock.kind = one_of(*kind, base::LockKind::kElection, base::kind_name);
  }
  check_field(place, lock.check());
  return lock;
}

}  // namespace

std::optional<SessionId> SessionId::parse(std::string_view text) {
  std::array<uint64_t, 4> parts{};
  for (size_t i = 0; i < parts.size(); ++i) {
    const std::string_view digits = text.substr(0, i == 3 ? text.npos : text.find('-'));
    text.remove_prefix(std::min(digits.size() + 1, text.size()));
    parts[i] = base::parse_lease(digits).value_or(base::LeaseId{}).value;
    const bool has_capital = std::ranges::any_of(digits, [](char c) { return c > '9' && c < 'a'; });
    if (parts[i] == 0 || has_capital) return std::nullopt;
    // The cell ID has exactly 16 digits. The client ID may be padded to 16, a ticket's length.
    if (!(i <= 1 && digits.size() == 16) && (i == 0 || digits[0] == '0')) return std::nullopt;
  }
  const SessionId id{parts[0], {parts[1]}, {parts[2]}, parts[3]};
  if (locks::validate_ttl("TTL", id.ttl_ms)) return std::nullopt;
  return id;
}

std::string SessionId::text() const {
  return fmt::format("{:016x}-{:x}-{:x}-{:x}", cell, client.value, lease.value, ttl_ms);
}

locks::OpenLease read_open(const JsonPlace& body, base::Owner owner) {
  body.allow_fields({"ttlMs", "lockDelayMs", "minHoldMs", "owner"});
  locks::OpenLease open{.owner = std::move(owner)};
  if (const auto ttl = body.field("ttlMs")) {
    open.ttl_ms = ttl->whole(base::kMinLeaseTtlMs, base::kMaxLeaseTtlMs);
  }
  if (const auto delay = body.field("lockDelayMs")) {
    open.lock_delay_ms = delay->whole(0, base::kMaxLockDelayMs);
  }
  if (const auto hold = body.field("minHoldMs")) {
    open.min_hold_ms = hold->whole(0, base::kLongestMinHoldMs);
  }
  if (const auto given = body.field("owner")) read_owner(*given, open.owner);
  return open;
}

Change read_acquire(const JsonPlace& body, const SessionId& session) {
  body.allow_fields({"seq", "locks", "wait", "waitMs", "reason", "value"});
  const uint64_t seq = seq_of(body);
  // Each acquire has its own holder ID, so a session can hold several permits of a semaphore.
  locks::Acquire acquire{session.lease, {seq}, kOnlyAgent};
  const JsonPlace list = body.required("locks");
  for (const JsonPlace& lock : list.items()) acquire.locks.push_back(read_lock_request(lock));
  if (const auto wait = body.field("wait")) acquire.wait = wait->flag();
  if (const auto reason = body.field("reason")) {
    acquire.reason = text_within(*reason, base::kMaxReasonBytes);
  }
  if (const auto value = body.field("value")) acquire.value = value->bytes();
  check_field(list, acquire.check());

  uint64_t wait_ms = std::min<uint64_t>(session.ttl_ms / 3, kLongestWaitMs);
  if (const auto asked = body.field("waitMs")) {
    wait_ms = std::min(wait_ms, asked->whole(kShortestWaitMs));
  }
  // waitMs is not part of the command, so a retry may change it.
  Canonical form("acquire");
  form.number(acquire.locks.size());
  for (const locks::LockRequest& lock : acquire.locks) {
    form.text(lock.name).number(lock.mode).number(lock.kind);
    form.number(lock.permits).number(lock.capacity);
  }
  form.number(acquire.wait).text(acquire.reason).text(acquire.value);
  const int64_t queues_ms = acquire.wait ? static_cast<int64_t>(wait_ms) : 0;
  return {seq, {form.op(session, seq), std::move(acquire)}, queues_ms};
}

Change read_release(const JsonPlace& body, const SessionId& session) {
  body.allow_fields({"seq", "lock", "token"});
  const uint64_t seq = seq_of(body);
  const locks::Release release{
      session.lease, name_in(body.required("lock")), {body.required("token").whole(1)}};
  Canonical form("release");
  form.text(release.lock).number(release.token.value);
  return {seq, {form.op(session, seq), release}};
}

Change read_cancel(const JsonPlace& body, const SessionId& session) {
  body.allow_fields({"seq"});
  const uint64_t seq = seq_of(body);
  // The CancelWait is a no-op: its target, the session's opening command, has finished. What
  // cancels the wait is the operation ID, which declares all numbers below `last` answered (G7).
  // That covers the acquires with a lower seq, and an acquire with this seq.
  const uint64_t last = (seq + 1) * kNumbersPerSeq - 1;
  return {seq, {{session.client, last, last, {}}, locks::CancelWait{kOpeningNumber}}};
}

Change read_txn(const JsonPlace& body, const SessionId& session) {
  body.allow_fields({"seq", "compare", "then", "orelse"});
  const uint64_t seq = seq_of(body);
  locks::Txn txn = rpc::txn_from_json(body);
  Canonical form("txn");
  form.number(txn.compare.size());
  for (const locks::Compare& compare : txn.compare) {
    form.text(compare.key).number(compare.target).number(compare.relation);
    form.number(compare.number).text(compare.value);
  }
  for (const auto* branch : {&txn.then, &txn.orelse}) {
    form.number(branch->size());
    for (const locks::TxnOp& op : *branch) {
      form.number(op.kind).text(op.key).text(op.value).number(op.lease.value).number(op.sequential);
    }
  }
  return {seq, {form.op(session, seq), std::move(txn)}};
}

locks::Command opening_command(base::ClientId client, locks::OpenLease open) {
  return {{client, kOpeningNumber, kOpeningNumber, {}}, std::move(open)};
}

locks::Command closing_command(const SessionId& session) {
  const uint64_t number = (kMaxSeq + 1) * kNumbersPerSeq;
  return {{session.client, number, number, {}}, locks::CloseLease{session.lease, {}}};
}

}  // namespace holdfast::daemon::http
