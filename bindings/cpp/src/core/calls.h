// Calls: the ops of a client, how to find each of them, and when each wants attention.
//
// An op that is removed stays untouched until recycle(): effects of the same event point into it.
#pragma once

#include <algorithm>

#include "bindings/cpp/src/core/op.h"
#include "bindings/cpp/src/core/pool.h"
#include "bindings/cpp/src/core/timer_heap.h"

namespace holdfast::client {

class Calls {
 public:
  Op& make(OpKind kind, Ref ref, base::Instant deadline) {
    Op& op = ops_.take();
    HF_ASSERT(op.slot <= kSlotMask);
    op.kind = kind;
    op.ref = ref;
    op.deadline = deadline;
    op.order = ++last_order_;
    background_ += op.is_background();
    questions_ += kind == OpKind::kQuestion;
    return op;
  }
  void remove(Op& op) {
    timers_.drop(op.slot);
    background_ -= op.is_background();
    questions_ -= op.kind == OpKind::kQuestion;
    ops_.give_back(op);
  }
  void recycle() { ops_.recycle(); }

  // Null: the op is over, or the request is an earlier attempt.
  Op* find(CallId id) {
    Op* op = ops_.find(id & kSlotMask);
    return op != nullptr && op->id() == id ? op : nullptr;
  }
  Op* find_sent(RequestId request) {
    Op* op = ops_.find(request & kSlotMask);
    return op != nullptr && op->in_flight == request ? op : nullptr;
  }
  // `visit` may make and remove ops.
  template <class Visit>
  void for_each(Visit visit) {
    ops_.for_each(visit);
  }
  template <class Test>
  bool any_of(Test test) {
    bool found = false;
    for_each([&](Op& op) { found = found || test(op); });
    return found;
  }

  size_t size() const { return ops_.used(); }
  size_t questions() const { return questions_; }
  bool is_idle() const { return size() == background_; }

  // To be called after a change of the op's deadline or resend_at.
  void arm(const Op& op) { timers_.set(op.slot, std::min(op.deadline, op.resend_at)); }
  base::Instant next_timer() const { return timers_.next(); }
  Op* due(base::Instant now) { return next_timer() <= now ? &ops_.at(timers_.first()) : nullptr; }

 private:
  Pool<Op> ops_;
  TimerHeap timers_;  // by slot
  uint64_t last_order_ = 0;
  size_t background_ = 0;
  size_t questions_ = 0;
};

}  // namespace holdfast::client
