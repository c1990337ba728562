// A map from lease id to a value, ordered by id.
//
// Leases are added in ascending order, so two sorted arrays suffice: the ids and the values. They
// take less memory than a hash table, and leases that expire or are renewed together are adjacent.
// An erased value leaves a gap, and the arrays are compacted once more than half are gaps.
#pragma once

#include <cstddef>
#include <utility>
#include <vector>

#include "lockcore/base/assert.h"
#include "lockcore/base/ids.h"

namespace holdfast::locks {

// Value() marks a gap, and must be the only false value. add() and erase() may move the values.
template <class Value>
class LeaseMap {
 public:
  size_t size() const { return size_; }
  void reserve(size_t count) {
    ids_.reserve(count);
    values_.reserve(count);
  }

  const Value* find(base::LeaseId id) const {
    const size_t at = place_of(id);
    return at < ids_.size() && ids_[at] == id && values_[at] ? &values_[at] : nullptr;
  }
  Value* find(base::LeaseId id) { return const_cast<Value*>(std::as_const(*this).find(id)); }

  // `id` must be greater than all ids added earlier.
  Value& add(base::LeaseId id, Value value) {
    HF_ASSERT(ids_.empty() || ids_.back() < id);
    HF_ASSERT(static_cast<bool>(value));
    ids_.push_back(id);
    ++size_;
    return values_.emplace_back(std::move(value));
  }

  void erase(base::LeaseId id) {
    Value* const value = find(id);
    if (value == nullptr) return;
    *value = Value();
    --size_;
    if (ids_.size() > kFewIds && ids_.size() / 2 > size_) close_gaps();
  }

  // Calls visit(value) in ascending order of the ids above `after`, while it returns true.
  template <class Visit>
  void visit_above(base::LeaseId after, Visit visit) const {
    for (size_t at = place_of(after); at < ids_.size(); ++at) {
      if (ids_[at] != after && values_[at] && !visit(values_[at])) return;
    }
  }

  template <class Change>
  void change_each(Change change) {
    for (Value& value : values_) {
      if (value) change(value);
    }
  }

 private:
  static constexpr size_t kFewIds = 64;

  // The index of the first id that is not less than `id`. The result is cached, because a command
  // looks up its lease several times, and bulk operations visit leases in order.
  size_t place_of(base::LeaseId id) const {
    if (last_ < ids_.size() && ids_[last_] == id) return last_;
    if (last_ + 1 < ids_.size() && ids_[last_ + 1] == id) return ++last_;
    if (ids_.empty()) return 0;
    // Unlike std::lower_bound, this compiles to a loop without a branch to mispredict.
    size_t first = 0;
    for (size_t count = ids_.size(); count > 1; count -= count / 2) {
      first += ids_[first + count / 2].value < id.value ? count / 2 : 0;
    }
    last_ = first + (ids_[first] < id ? 1 : 0);
    return last_;
  }

  // Compacts into new arrays, which frees the memory left over from a burst of leases.
  void close_gaps() {
    LeaseMap dense;
    dense.reserve(size_);
    for (size_t at = 0; at < ids_.size(); ++at) {
      if (values_[at]) dense.add(ids_[at], std::move(values_[at]));
    }
    *this = std::move(dense);
  }

  std::vector<base::LeaseId> ids_;
  std::vector<Value> values_;
  size_t size_ = 0;          // the number of values, without the gaps
  mutable size_t last_ = 0;  // the last result of place_of()
};

}  // namespace holdfast::locks
