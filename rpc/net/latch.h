// Latch: an event that happens once, such as the closing of a connection.
//
// A forked promise takes a kilobyte, and a node has tens of thousands of connections. So a latch
// creates its promise only on demand.
#pragma once

#include <kj/async.h>

namespace holdfast::rpc {

class Latch {
 public:
  void set() {
    is_set_ = true;
    if (own_.get() != nullptr) own_->fulfill();
    if (other_ != nullptr) other_->fulfill();
  }

  kj::Promise<void> when_set() {
    if (own_.get() == nullptr) {
      auto pair = kj::newPromiseAndFulfiller<void>();
      own_ = kj::mv(pair.fulfiller);
      promise_ = pair.promise.fork();
      if (is_set_) own_->fulfill();
    }
    return promise_.addBranch();
  }

  // Like when_set(), but without a promise. Takes only one fulfiller, which must outlive the latch.
  void fulfill_when_set(kj::PromiseFulfiller<void>& fulfiller) {
    other_ = &fulfiller;
    if (is_set_) fulfiller.fulfill();
  }

 private:
  bool is_set_ = false;
  kj::PromiseFulfiller<void>* other_ = nullptr;
  kj::Own<kj::PromiseFulfiller<void>> own_;
  kj::ForkedPromise<void> promise_ = nullptr;
};

}  // namespace holdfast::rpc
