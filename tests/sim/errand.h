// A program that wants one lock and nothing else, as `lockctl acquire --lease` is: others renew the
// lease, so that it has nothing to ask the leader while it waits. It gives the lock back, and ends.
#pragma once

#include <memory>
#include <string>

#include "tests/sim/library/library_process.h"

namespace holdfast::sim {

class Errand {
 public:
  Errand(World& world, std::shared_ptr<LibraryProcess> process, base::LeaseId lease, uint64_t seed);
  Errand(const Errand&) = delete;
  Errand& operator=(const Errand&) = delete;

  bool is_done() const { return process_ == nullptr; }
  // From now on it keeps the lock no longer than it must: others wait for it one after the other.
  void hurry() { hurries_ = true; }
  void on_clock_changed(bool beyond);
  std::string describe() const;

 private:
  void acquire(base::AgentId agent);
  void release(base::Token token);
  void end();

  World& world_;
  std::shared_ptr<LibraryProcess> process_;  // null: it has ended
  const client::LeaseName lease_;
  base::Random random_;
  const std::string lock_;
  bool hurries_ = false;
};

}  // namespace holdfast::sim
