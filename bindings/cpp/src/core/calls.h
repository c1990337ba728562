// Calls: stores a client's ops, finds them by call or request ID, and keeps their timers.
//
// A removed op stays intact until recycle(), because the current event's effects point into it.
#pragma once

#include <algorithm>
#include <array>

#include "bindings/cpp/src/core/op.h"
#include "bindings/cpp/src/core/pool.h"
#include "bindings/cpp/src/core/timer_heap.h"

namespace holdfast::client {

class Calls {
 public:
  Op& make(OpKind kind, Ref ref, base::Instant deadline) {
    Op& op = ops_.take();
    op.kind = kind;
    op.ref = ref;
    ++counts_[static_cast<size_t>(kind)];
    set_deadline(op, deadline);
    return op;
  }
  void change_kind(Op& op, OpKind kind) {
    --counts_[static_cast<size_t>(op.kind)];
    ++counts_[static_cast<size_t>(kind)];
    op.kind = kind;
  }
  void remove(Op& op) {
    timers_.drop(op.slot);
    --counts_[static_cast<size_t>(op.kind)];
    ops_.give_back(op);
  }
  void recycle() { ops_.recycle(); }

  // Both lookups return null for a finished op, and find_sent() also for a superseded attempt.
  Op* find(CallId id) { return ops_.find(id); }
  Op* find_sent(RequestId request) {
    Op* op = ops_.in_slot(request & kSlotMask);
    return op != nullptr && op->in_flight == request ? op : nullptr;
  }
  // `visit` may create and remove ops.
  template <class Visit>
  void for_each(Visit visit) {
    ops_.for_each(visit);
  }
  size_t size() const { return ops_.used(); }
  size_t count(OpKind kind) const { return counts_[static_cast<size_t>(kind)]; }

  void set_deadline(Op& op, base::Instant at) {
    op.deadline = at;
    timers_.set(op.slot, timer_of(op));
  }
  void set_resend(Op& op, base::Instant at) {
    op.resend_at = at;
    timers_.set(op.slot, timer_of(op));
  }
  base::Instant next_timer() const { return timers_.next(); }
  Op* due(base::Instant now) {
    return next_timer() <= now ? ops_.in_slot(timers_.first()) : nullptr;
  }

  void check_invariants() {
    std::array<size_t, kOpKinds> counts{};
    for_each([&](const Op& op) {
      ++counts[static_cast<size_t>(op.kind)];
      HF_ASSERT(timers_.at(op.slot) == timer_of(op));
      HF_ASSERT(!op.is_mutation() || std::holds_alternative<locks::Command>(op.request));
    });
    HF_ASSERT(counts == counts_);
    HF_ASSERT(timers_.empty() || ops_.in_slot(timers_.first()) != nullptr);
  }

 private:
  static base::Instant timer_of(const Op& op) { return std::min(op.deadline, op.resend_at); }

  Pool<Op> ops_;
  TimerHeap timers_;  // by slot
  std::array<size_t, kOpKinds> counts_{};
};

}  // namespace holdfast::client
