// Injector: carries out the faults of a schedule, and ends them.
#pragma once

#include <list>
#include <map>
#include <optional>
#include <string>

#include "tests/sim/cluster.h"
#include "tests/sim/drill.h"
#include "tests/sim/fault.h"
#include "tests/sim/operator.h"
#include "tests/sim/workload.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class Injector {
 public:
  Injector(World& world, Cluster& cluster, Workload& workload, Faults faults);
  void start();
  // Heals everything: all links whole, clocks within ε, all nodes up that aren't gone.
  void stop();
  bool is_somebody_gone() const { return !gone_.empty(); }
  void bring_back();  // who is gone
  // After all that: what the operator still waits for.
  std::optional<std::string> unsettled() { return operator_.unsettled(); }

 private:
  void begin(Fault fault);  // its targets become those who they are now
  void end(const Fault& fault);
  void on_network(const Fault& fault, bool on);
  void on_machine(const Fault& fault, Machine& machine, bool on);
  void on_client(const Fault& fault, uint32_t client, bool on);
  void on_members(const Fault& fault);
  void cut(const Fault& fault);
  void wake(Machine& machine);
  void storm(Machine& machine, int64_t until, int64_t every_ms);
  void wipe(Machine& machine);
  void copy(Machine& machine, const Fault& fault);
  void rot(const Fault& fault, Machine& machine);
  void mend_record(Machine& machine, uint64_t process);
  void check_others_vote(const Machine& machine);
  const Machine* lastingly_spoiled() const;
  void put_back(Machine& machine, std::unique_ptr<Disk> copy);
  Targets present(Targets targets);
  template <class Visit>
  void for_each_pair(const Fault& fault, Visit visit);

  World& world_;
  Cluster& cluster_;
  Workload& workload_;
  Operator operator_;
  const Faults faults_;
  const int64_t begins_at_;  // the moment from which faults count
  base::Random random_;
  bool stopped_ = false;
  std::map<base::NodeId, bool> gone_;  // and whether they are down
  base::NodeId last_leader_{1};
  std::list<Drill> drills_;
};

}  // namespace holdfast::sim
