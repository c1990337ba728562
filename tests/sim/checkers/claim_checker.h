// Oracle over messages: what a node says of itself is durable on its disk already (P1, P2), and one
// whose disk is damaged says nothing that anybody could count on (P11).
#pragma once

#include "lockcore/paxos/message.h"
#include "tests/sim/checkers/log_checker.h"
#include "tests/sim/disk.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class ClaimChecker {
 public:
  ClaimChecker(World& world, const LogChecker& log) : world_(world), log_(log) {}
  void on_said(base::NodeId node, const Disk& disk, const paxos::Message& message);

 private:
  World& world_;
  const LogChecker& log_;
};

}  // namespace holdfast::sim
