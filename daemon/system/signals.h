// Signals: TERM and INT ask for an end, HUP for a reread configuration. None is lost, whatever the
// process is doing.
#pragma once

#include <uv.h>

#include <functional>

#include "rpc/loop/fd_watcher.h"

namespace holdfast::daemon {

// From here on a HUP is remembered, and a TERM or INT ends the process at once, with status 0: a
// start may be broken off anywhere, as by a crash.
void catch_signals();

// While one lives, they are delivered on the loop instead. A second TERM or INT ends the process as
// if nobody had caught it.
class Signals {
 public:
  Signals(uv_loop_t& loop, std::function<void()> stop, std::function<void()> reload);
  ~Signals();
  Signals(const Signals&) = delete;
  Signals& operator=(const Signals&) = delete;

  static bool stop_was_asked();

 private:
  rpc::FdWatcher watcher_;
};

}  // namespace holdfast::daemon
