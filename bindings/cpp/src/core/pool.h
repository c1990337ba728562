// Pool: objects that keep their place, and are found by an id in constant time.
//
// A slot that was given back stays untouched until recycle(): effects of the same event may still
// point at it.
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

#include "lockcore/base/assert.h"

namespace holdfast::client {

// An id is a growing number with the slot below it. So a slot is reused, but no id is.
constexpr int kSlotBits = 24;
constexpr uint64_t kSlotMask = (1u << kSlotBits) - 1;

// The pool sets three fields of T: `uint64_t id`, `uint32_t slot` and `bool used`.
template <class T>
class Pool {
 public:
  T& take() {
    if (free_.empty()) {
      HF_ASSERT(slots() <= kSlotMask);
      free_.push_back(slots());
      items_.emplace_back();
    }
    T& item = items_[free_.back()];
    item = T{};
    item.slot = free_.back();
    item.id = (++taken_ << kSlotBits) | item.slot;
    item.used = true;
    free_.pop_back();
    return item;
  }
  void give_back(T& item) {
    HF_ASSERT(item.used);
    item.used = false;
    given_back_.push_back(item.slot);
  }
  // Nobody looks any more at what was given back.
  void recycle() {
    free_.insert(free_.end(), given_back_.begin(), given_back_.end());
    given_back_.clear();
  }

  T* in_slot(size_t slot) { return slot < slots() && items_[slot].used ? &items_[slot] : nullptr; }
  T* find(uint64_t id) {
    T* item = in_slot(id & kSlotMask);
    return item != nullptr && item->id == id ? item : nullptr;
  }
  template <class Visit>
  void for_each(Visit visit) {
    for (uint32_t slot = 0; slot < slots(); ++slot) {
      if (items_[slot].used) visit(items_[slot]);
    }
  }
  uint32_t slots() const { return static_cast<uint32_t>(items_.size()); }
  size_t used() const { return items_.size() - free_.size() - given_back_.size(); }

 private:
  std::deque<T> items_;  // a deque: growing doesn't move what is there
  std::vector<uint32_t> free_;
  std::vector<uint32_t> given_back_;
  uint64_t taken_ = 0;
};

}  // namespace holdfast::client
