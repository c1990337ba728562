// A call that blocks, made on a thread of its own, so that the main thread stays free for signals.
#pragma once

#include <future>
#include <utility>

#include "bindings/cli/process/unique_fd.h"

namespace holdfast::cli {

// The destructor waits for the call. Close its Cell first to cut it short.
template <class Result>
class Background {
 public:
  // std::system_error: no thread to be had.
  template <class Call>
  explicit Background(Call call)
      : result_(std::async(std::launch::async, [this, call = std::move(call)] {
          const RingAtEnd ring{bell_};
          return call();
        })) {}

  // Readable when the call has ended.
  int fd() const { return bell_.fd(); }
  // Waits for the call, and throws what it threw. Call it once.
  Result get() { return result_.get(); }

 private:
  struct RingAtEnd {
    Bell& bell;
    ~RingAtEnd() { bell.ring(); }
  };

  Bell bell_;
  std::future<Result> result_;
};

}  // namespace holdfast::cli
