// Runs a blocking call on its own thread, so that the main thread can handle signals.
#pragma once

#include <future>
#include <utility>

#include "bindings/cli/process/unique_fd.h"

namespace holdfast::cli {

// The destructor waits for the call to return. To cancel the call, close its Cell first.
template <class Result>
class Background {
 public:
  // Throws std::system_error if the thread can't be started.
  template <class Call>
  explicit Background(Call call)
      : result_(std::async(std::launch::async, [this, call = std::move(call)] {
          const RingAtEnd ring{bell_};
          return call();
        })) {}

  // Becomes readable when the call has finished.
  int fd() const { return bell_.fd(); }
  // Waits for the call, and returns its result or rethrows its exception. Call it only once.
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
