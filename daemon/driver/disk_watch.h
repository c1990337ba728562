// A thread that monitors the data directory: whether it is still the one that was opened, how much
// free space the disk has, and whether the disk still accepts writes.
//
// If its files are replaced, a daemon keeps writing to the deleted ones, and loses its Paxos
// promises at the next start. So this thread checks the files' inodes a few times a second. The
// check has its own thread because it can block when the disk stalls.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "lockcore/base/time.h"
#include "lockcore/store/space_reserve.h"

namespace holdfast::daemon {

class DiskWatch {
 public:
  // The monitoring thread calls `on_replaced` at most once, with a description of the problem.
  DiskWatch(std::string dir, const std::string& state_file,
            std::shared_ptr<store::SpaceReserve> space,
            std::function<void(std::string)> on_replaced);
  ~DiskWatch();

  // Switches to monitoring a new state file. Call it before deleting the old one.
  void use(const std::string& state_file);

  // Schedules a test write, unless one is already pending.
  void probe(base::Instant now);
  struct Probe {
    std::optional<base::Instant> since;          // set while a test write is pending
    int error = 0;                               // the errno of the last test write
    base::Duration took = {}, took_before = {};  // the durations of the last two test writes
  };
  Probe last_probe() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace holdfast::daemon
