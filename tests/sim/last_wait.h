// The last wait: nobody else does anything any more, and a program waits for a lock whose delay is
// about to end. Just then the leader is cut off, and another one takes over. Whoever leads in the
// end, time alone must let the program in: no other command comes that would move the cell's clock.
//
// Then an admin forces a lock away while disks stall. Its holder must not believe in the lock any
// more when the waiter gets it (L7); below feature level 7 it needs a lock-delay. At last a grant
// is forced away from a program that stands still, and that must not get it when it resumes (G12).
#pragma once

#include <memory>
#include <string>

#include "tests/sim/checkers/belief_checker.h"
#include "tests/sim/cluster.h"
#include "tests/sim/connections.h"
#include "tests/sim/library/library_process.h"

namespace holdfast::sim {

class LastWait {
 public:
  LastWait(World& world, Cluster& cluster, Connections& connections, const Options& options);
  LastWait(const LastWait&) = delete;
  LastWait& operator=(const LastWait&) = delete;
  ~LastWait();
  // All of it. If nobody gets the lock, the world is told.
  void run();

 private:
  std::shared_ptr<LibraryProcess> begin_program();
  void acquire(const std::shared_ptr<LibraryProcess>& program, client::OpenCall open);
  // False: it isn't so after `for_ms` either, or something else is wrong.
  template <class IsSo>
  bool run_until(IsSo is_so, int64_t for_ms);
  // From all others.
  void separate(base::NodeId node, bool on);
  void change_leaders();
  void wait_out_expiry();
  void force(base::Token token);
  void wait_out_force();
  void force_unheard_grant();

  World& world_;
  Cluster& cluster_;
  Connections& connections_;
  const Options& options_;
  base::Random random_;
  SkewedClock clock_;
  std::shared_ptr<LibraryProcess> holder_, waiter_;
  BeliefChecker beliefs_;
  std::string lock_ = "last";
  // Of the last acquire.
  client::SessionId session_ = 0;
  base::Token token_;
  bool granted_ = false;
};

}  // namespace holdfast::sim
