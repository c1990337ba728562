// Explains a wait for a lock after one second: who is blocking it, why, and how long it may take.
// The notice is printed once, and only on a terminal or with -v.
//
// Two kinds of unlimited wait are reported even without a terminal or -v. The first exceeds an
// explicit --timeout, which flock users may mistake for -w. In the second, the cell doesn't even
// open the lease, so that jobs would pile up unnoticed.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>

#include "bindings/cli/verb.h"

namespace holdfast::cli {

class WaitNotice {
 public:
  // `lease` returns the waiting lease, or "" while there is none. It is called on another thread.
  WaitNotice(const Context& context, Cell cell, const AcquireOptions& options,
             std::function<std::string()> lease);
  // Stops the notice. Nothing is printed afterwards.
  ~WaitNotice();
  WaitNotice(const WaitNotice&) = delete;
  WaitNotice& operator=(const WaitNotice&) = delete;

 private:
  void run(bool is_read);
  std::vector<std::string> ask(const std::string& lease);
  std::string how_long(const std::string& lease);

  const Context& context_;
  Cell cell_;
  const AcquireOptions& options_;
  const std::function<std::string()> lease_;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool over_ = false;  // under the mutex
  std::thread thread_;
};

}  // namespace holdfast::cli
