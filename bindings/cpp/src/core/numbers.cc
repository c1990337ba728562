#include "bindings/cpp/src/core/numbers.h"

#include <algorithm>

#include "lockcore/base/assert.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

void Numbers::set_client(base::ClientId client, uint64_t kept_until_ms) {
  client_ = client;
  kept_until_ms_ = kept_until_ms;
  to_tell_.clear();
}

void Numbers::give(locks::OpId& id) {
  HF_ASSERT(id.number == 0);
  id.client = client_;
  id.number = ++last_;
  unanswered_.insert(unanswered_.end(), id.number);
  id.lowest_unanswered = HF_MUTANT(tells_what_it_hasnt) ? id.number : *unanswered_.begin();
  std::erase_if(to_tell_, [&](uint64_t number) { return number < id.lowest_unanswered; });
  const auto untold = to_tell_.begin() + std::min<std::ptrdiff_t>(std::ssize(to_tell_), kMaxTold);
  if (!HF_MUTANT(answers_unacknowledged)) id.answered.assign(to_tell_.begin(), untold);
  to_tell_.erase(to_tell_.begin(), untold);
}

void Numbers::settle(const locks::OpId& id, bool heard) {
  if (id.client == client_) {
    to_tell_.push_back(id.number);
    if (!heard) to_tell_.insert(to_tell_.end(), id.answered.begin(), id.answered.end());
  }
  unanswered_.erase(id.number);
}

void Numbers::drop(locks::OpId& id) {
  unanswered_.erase(id.number);
  id.number = 0;
}

bool Numbers::has_room() const {
  const size_t untold = to_tell_.size() - std::min(to_tell_.size(), kMaxTold);
  return unanswered_.size() + untold < base::kMaxAnswersPerClient;
}

// G7: the cell discards an acknowledged response, so never acknowledge an unanswered number.
void Numbers::check_invariants() const {
  HF_ASSERT(unanswered_.empty() || *unanswered_.rbegin() <= last_);
  for (const uint64_t told : to_tell_) HF_ASSERT(told <= last_ && !unanswered_.contains(told));
}

}  // namespace holdfast::client
