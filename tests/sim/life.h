// Life: a cell with its clients, from its founding through its faults to peace.
#pragma once

#include <cstdint>

#include "tests/sim/cluster.h"
#include "tests/sim/holders.h"
#include "tests/sim/injector.h"
#include "tests/sim/options.h"
#include "tests/sim/workload.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

struct Totals;

class Life {
 public:
  // Begins now. `beginning`: what the nodes find on their disks; null: nothing.
  Life(World& world, const Options& options, Faults faults, Beginning* beginning = nullptr);
  // All of it. What an oracle finds, the world is told.
  void run();
  void add_to(Totals& totals);

  const Options& options() const { return options_; }
  Cluster& cluster() { return cluster_; }
  Workload& workload() { return workload_; }

 private:
  base::Slot slowest_member();
  bool is_queue_delayed();
  void check_steady();
  void outlive_leader();

  World& world_;
  const Options options_;
  const int64_t begins_at_;
  Cluster cluster_;
  Workload workload_;
  Holders holders_;
  Injector injector_;
};

}  // namespace holdfast::sim
