// Tells a person why lockctl stands still: after a second of waiting for a lock, who is in the way,
// what for, and how long it may take. It speaks once, on a terminal or with -v.
//
// flock's --timeout is our -w. So a wait that outlasts a typed --timeout is reported everywhere.
// So is a wait without a limit for a cell that commits nothing, or jobs would pile up unnoticed.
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
  // `lease` gives the lease that waits, or "" while there is none. Another thread calls it.
  WaitNotice(const Context& context, Cell cell, const AcquireOptions& options,
             std::function<std::string()> lease);
  // The wait is over: nothing is said from now on.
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
