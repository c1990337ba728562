// The fields of each row of the state, listed once. The schema of state.db, its statements, the
// checksum of a row and the digest of the state all follow from these lists.
//
// Table<Row>::visit(visitor, row) calls the visitor for each column, in the table's order. The
// first column is the key, or the first kKeyColumns are. `lockctl sql` shows the names.
//
//   visitor(name, field)                a column of the first release
//   visitor.digested_last(name, field)  the same, but that release digests it after the others
//   visitor.owner(pointer)              the columns of an Owner
//   visitor.added(level, name, field)   a column that came with a feature level
//
// A release may only add columns, because an older one opens the file again until the cell's level
// is raised (M2). An added field must be 0 or empty below its level. Checksum and digest leave it
// out as long as it is, so both releases compute the same.
#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <string>
#include <type_traits>

#include "lockcore/base/feature_level.h"
#include "lockcore/base/state_rows.h"

namespace holdfast::base {

// A string that holds bytes, not text.
template <class S>
struct Blob {
  S& bytes;
};
template <class S>
Blob(S&) -> Blob<S>;

// A principal's name. Its column is empty for kAnybody, as in rows from before there were names.
template <class S>
struct ProvenName {
  S& name;
};
template <class S>
ProvenName(S&) -> ProvenName<S>;

// Does an added field say nothing?
template <class Field>
bool is_unset(const Field& field) {
  return field == Field{};
}
template <class S>
bool is_unset(const ProvenName<S>& field) {
  return field.name == kAnybody;
}

template <class Row>
struct Table;

// Principal::expired is about one call, and is never stored.
struct PrincipalColumns {
  template <class V, class P>
  static void visit(V& visitor, P& principal) {
    visitor.added(kRulesLevel, "proven_name", ProvenName{principal.name});
    visitor.added(kRulesLevel, "proven_groups", principal.groups);
    visitor.added(kRulesLevel, "certificate", principal.certificate);
    visitor.added(kRulesLevel, "local_admin", principal.local_admin);
  }
};

struct OwnerColumns {
  template <class V, class O>
  static void visit(V& visitor, O& owner) {
    visitor("host", owner.host);
    visitor("pid", owner.pid);
    visitor("boot_id", owner.boot_id);
    visitor("program", owner.program);
    visitor("user", owner.user);
    visitor("reason", owner.reason);
    visitor("version", owner.version);
    visitor("started_ms", owner.started_at_ms);
    PrincipalColumns::visit(visitor, owner.proven);
  }
};

// The store adds columns of its own to this one.
template <>
struct Table<MetaRow> {
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("applied", row.applied);
    visitor("revision", row.revision);
    visitor("cell_time_ms", row.cell_time_ms);
    visitor("wall_ms", row.wall_ms);
    visitor("config_version", row.config_version);
    visitor("leader_round", row.leader.round);
    visitor("leader_node", row.leader.node);
    visitor("event_digest", row.event_digest);
    visitor("sequence_floor", row.sequence_floor);
    visitor.added(kRulesLevel, "rules_enabled", row.rules_enabled);
    visitor.added(kRulesLevel, "refusals_noted_until_ms", row.refusals_noted_until_ms);
    visitor.added(kPermitNumbersLevel, "has_level_5", row.has_level_5);
  }
};

template <>
struct Table<LeaseRow> {
  static constexpr const char* kName = "lease";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("lease", row.id);
    visitor("client", row.client);
    visitor("ttl_ms", row.ttl_ms);
    visitor("lock_delay_ms", row.lock_delay_ms);
    visitor("secret", row.secret);
    visitor("opened_ms", row.opened_wall_ms);
    visitor.digested_last("left_ms", row.left_ms);
    visitor.digested_last("adopted", row.adopted);
    visitor.digested_last("drop_on_disconnect", row.drop_on_disconnect);
    visitor.owner(row.owner);
    visitor.added(kBoundedWorkLevel, "ended", row.ended);
    visitor.added(kBoundedWorkLevel, "losses", row.losses);
    visitor.added(kBoundedWorkLevel, "caller", row.caller);
    visitor.added(kRulesLevel, "ttl_number", row.ttl_number);
    visitor.added(kRulesLevel, "min_hold_ms", row.min_hold_ms);
    visitor.added(kRulesLevel, "kept_until_ms", row.kept_until_ms);
    visitor.added(kEndNotesLevel, "end_note", row.end_note);
  }
};

template <>
struct Table<LockRow> {
  static constexpr const char* kName = "lock";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("name", row.name);
    visitor("revision", row.revision);
    visitor("kind", row.kind);
    visitor("capacity", row.capacity);
    visitor("delay_until_ms", row.delay_until_ms);
    visitor("delay_blocks", row.delay_blocks);
    visitor("delay_permits", row.delay_permits);
    visitor.added(kBoundedWorkLevel, "backlog", row.backlog);
    visitor.added(kRulesLevel, "capacity_set", row.capacity_set);
    visitor.added(kPermitNumbersLevel, "delay_permit_numbers", row.delay_permit_numbers);
  }
};

template <>
struct Table<HoldRow> {
  static constexpr const char* kName = "hold";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("token", row.token);
    visitor("lock", row.lock);
    visitor("lease", row.lease);
    visitor("holder", row.holder);
    visitor("agent", row.agent);
    visitor("mode", row.mode);
    visitor("permits", row.permits);
    visitor("acquired_ms", row.acquired_wall_ms);
    visitor("acquired_cell_ms", row.acquired_cell_ms);
    visitor("number", row.number);
    visitor("reason", row.reason);
    visitor("value", Blob{row.value});
    visitor.added(kRulesLevel, "max_hold_ms", row.max_hold_ms);
    visitor.added(kPermitNumbersLevel, "permit_numbers", row.permit_numbers);
  }
};

template <>
struct Table<ForcedHoldRow> {
  static constexpr const char* kName = "forced_hold";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("token", row.token);
    visitor("lock", row.lock);
    visitor("lease", row.lease);
    visitor("mode", row.mode);
    visitor("permits", row.permits);
    visitor("until_ms", row.until_ms);
    visitor("delay_until_ms", row.delay_until_ms);
    visitor("permit_numbers", row.permit_numbers);
  }
};

template <>
struct Table<WaiterRow> {
  static constexpr const char* kName = "waiter";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("queued", row.queued);
    visitor("lock", row.lock);
    visitor("lease", row.lease);
    visitor("holder", row.holder);
    visitor("agent", row.agent);
    visitor("mode", row.mode);
    visitor("permits", row.permits);
    visitor("since_ms", row.since_wall_ms);
    visitor("since_cell_ms", row.since_cell_ms);
    visitor("client", row.client);
    visitor("number", row.number);
    visitor("reason", row.reason);
    visitor("converts", row.converts);
    visitor("value", Blob{row.value});
    visitor.added(kRulesLevel, "max_hold_ms", row.max_hold_ms);
  }
};

template <>
struct Table<ClientRow> {
  static constexpr const char* kName = "client";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("client", row.id);
    visitor("lowest_unanswered", row.lowest_unanswered);
    visitor.digested_last("acked", row.acked);
    visitor("last_use_cell_ms", row.last_use_cell_ms);
    visitor("ttl_ms", row.ttl_ms);
    PrincipalColumns::visit(visitor, row.proven);
  }
};

template <>
struct Table<AnswerRow> {
  static constexpr const char* kName = "answer";
  static constexpr size_t kKeyColumns = 2;
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("client", row.key.client);
    visitor("number", row.key.number);
    visitor("answer", Blob{row.answer});
  }
};

template <>
struct Table<KeyRow> {
  static constexpr const char* kName = "key";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("key", row.key);
    visitor("value", Blob{row.value});
    visitor("create_revision", row.create);
    visitor("revision", row.revision);
    visitor("version", row.version);
    visitor("lease", row.lease);
  }
};

template <>
struct Table<SequenceRow> {
  static constexpr const char* kName = "sequence";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("prefix", row.prefix);
    visitor("last", row.last);
    visitor("revision", row.revision);
  }
};

template <>
struct Table<PolicyRow> {
  static constexpr const char* kName = "policy";
  static constexpr size_t kKeyColumns = 2;
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("kind", row.key.kind);
    visitor("name", row.key.name);
    visitor("leases", row.limits.leases);
    visitor("locks", row.limits.locks);
    visitor("waiters", row.limits.waiters);
    visitor("bytes", row.limits.bytes);
    visitor("reason", row.reason);
    visitor("by", row.by);
    visitor("since_ms", row.since_wall_ms);
  }
};

template <>
struct Table<RuleRow> {
  static constexpr const char* kName = "rule";
  static constexpr size_t kKeyColumns = 2;
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("prefix", row.key.prefix);
    visitor("who", row.key.who);
    visitor("right", row.right);
    visitor("by", row.by);
    visitor("since_ms", row.since_wall_ms);
  }
};

// Finds the lowest feature level whose releases know all that a row says.
class LevelOfRow {
 public:
  template <class Row>
  static FeatureLevel of(const Row& row) {
    LevelOfRow finder;
    if constexpr (std::is_same_v<Row, RuleRow>) finder.level_ = level_of(row.key);
    if constexpr (std::is_same_v<Row, ForcedHoldRow>) finder.level_ = kForcedWaitLevel;
    Table<Row>::visit(finder, row);
    return finder.level_;
  }

  void operator()(const char*, const auto&) {}
  void operator()(const char*, PolicyKind kind) {
    if (kind == PolicyKind::kCapacity) level_ = kRulesLevel;
  }
  void digested_last(const char*, const auto&) {}
  void owner(const std::shared_ptr<const Owner>& owner) {
    if (owner != nullptr) OwnerColumns::visit(*this, *owner);
  }
  void added(FeatureLevel level, const char*, const auto& field) {
    if (!is_unset(field)) level_ = std::max(level_, level);
  }

 private:
  FeatureLevel level_ = kFirstLevel;
};

}  // namespace holdfast::base
