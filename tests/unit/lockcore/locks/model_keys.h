// The simple model's comparisons and operations on keys.
#pragma once

#include <optional>
#include <string>

#include "tests/unit/lockcore/locks/model_access.h"

namespace holdfast::locks {

class ModelKeys : public ModelAccess {
 protected:
  bool holds(const Compare& compare) const {
    if (compare.target == Compare::Target::kHolds) {
      const bool held = is_held(compare.key, base::Token{compare.number});
      return compare.relation == Relation::kEqual ? held : !held;
    }
    const base::KeyRow* row = key(compare.key);
    if (compare.target == Compare::Target::kValue) {
      return row != nullptr && is_so(row->value.compare(compare.value), compare.relation);
    }
    const base::KeyRow found = row == nullptr ? base::KeyRow() : *row;
    const uint64_t left = compare.target == Compare::Target::kVersion    ? found.version
                          : compare.target == Compare::Target::kRevision ? found.revision.value
                                                                         : found.create.value;
    const int order = left < compare.number ? -1 : left > compare.number ? 1 : 0;
    return is_so(order, compare.relation);
  }
  static bool is_so(int order, Relation relation) {
    if (relation == Relation::kEqual) return order == 0;
    if (relation == Relation::kNotEqual) return order != 0;
    return relation == Relation::kLess ? order < 0 : order > 0;
  }
  struct Writer {
    std::string name;
    uint64_t token = 0;
  };
  // Without a writer, the event names the owner of the lease.
  uint64_t note_key(EventType type, const std::string& name, base::LeaseId lease,
                    const std::optional<Writer>& writer, const std::string& value = "") {
    note(type, name, lease.value, writer ? writer->token : 0, value);
    const base::Principal owner = lease ? leases_.at(lease.value).owner->proven : base::Principal();
    events.back().writer = writer ? writer->name : owner.name;
    return revision_;
  }
  bool drops_lease(const TxnOp& op) const {
    if (op.kind != TxnOp::Kind::kPut || op.sequential || op.lease) return false;
    return key(op.key) != nullptr && key(op.key)->lease;
  }
  OpResult carry_out(const TxnOp& op, const std::optional<Writer>& writer) {
    if (op.kind == TxnOp::Kind::kPut) {
      std::string name = op.key;
      while (op.sequential) {
        const std::string digits = std::to_string(++sequences_[op.key]);
        name = op.key + std::string(10 - digits.size(), '0') + digits;
        if (!keys_.contains(name)) break;
      }
      base::KeyRow& row = keys_[name];
      row.key = name;
      row.value = op.value;
      row.revision = {note_key(EventType::kPut, name, op.lease, writer, op.value)};
      if (row.version++ == 0) row.create = row.revision;
      row.lease = op.lease;
      base::KeyRow told = row;
      told.value.clear();
      if (!op.sequential) told.key.clear();
      return {OpResult::Kind::kStored, told};
    }
    const base::KeyRow* row = key(op.key);
    if (op.kind == TxnOp::Kind::kGet) {
      return row == nullptr ? OpResult{} : OpResult{OpResult::Kind::kFound, *row};
    }
    if (row == nullptr) return {OpResult::Kind::kNotDeleted, {}};
    note_key(EventType::kDelete, op.key, row->lease, writer);
    keys_.erase(op.key);
    return {OpResult::Kind::kDeleted, {}};
  }
};

}  // namespace holdfast::locks
