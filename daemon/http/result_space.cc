#include "daemon/http/result_space.h"

#include <utility>

#include "lockcore/base/assert.h"

namespace holdfast::daemon::http {

bool ResultSpace::Share::try_grow_to(size_t bytes) {
  if (bytes <= bytes_) return true;
  const bool would_overtake = bytes_ == 0 && !space_.waiting_.empty();
  if (would_overtake || !space_.fits(*this, bytes)) return false;
  space_.resize(*this, bytes);
  return true;
}

kj::Promise<void> ResultSpace::Share::wait_for(size_t bytes) {
  HF_ASSERT(bytes > 0);
  give_back();
  auto pair = kj::newPromiseAndFulfiller<void>();
  granted_ = kj::mv(pair.fulfiller);
  wanted_ = bytes;
  place_ = space_.waiting_.insert(space_.waiting_.end(), this);
  space_.serve_waiting();
  return kj::mv(pair.promise);
}

void ResultSpace::Share::give_back() {
  if (std::exchange(wanted_, 0) != 0) space_.waiting_.erase(place_);
  space_.resize(*this, 0);
  space_.serve_waiting();
}

bool ResultSpace::fits(const Share& share, size_t bytes) const {
  const size_t of_others = used_ - share.bytes_;
  return of_others == 0 || of_others + bytes <= kResultSpaceBytes;
}

void ResultSpace::resize(Share& share, size_t bytes) {
  used_ = used_ - share.bytes_ + bytes;
  share.bytes_ = bytes;
}

void ResultSpace::serve_waiting() {
  while (!waiting_.empty() && fits(*waiting_.front(), waiting_.front()->wanted_)) {
    Share& first = *waiting_.front();
    waiting_.pop_front();
    resize(first, std::exchange(first.wanted_, 0));
    first.granted_->fulfill();
  }
}

}  // namespace holdfast::daemon::http
