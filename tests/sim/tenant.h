// Tenants: clients with proven names. They do at random what they may and what they may not, while
// the first of them, an administrator, changes the rules and a semaphore's capacity.
//
// The model oracle judges every command. A tenant itself checks the two answers that don't go
// through the log: a renewal, and a stranger's copy of an operation. Once a change of the rules was
// answered, neither may succeed against it. Nor may an early acquire (A8), whose flag isn't in the
// log.
//
// In some runs the first tenant also plays a bystander, which only renews a lease, and an intruder
// whose commands on that lease are all refused. The ending oracle checks that they have no effect.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/checkers/read_checker.h"
#include "tests/sim/cluster.h"

namespace holdfast::sim {

// What tenants know of each other.
struct Tenancy {
  struct Hold {
    base::LeaseId lease;
    std::string lock;
    base::Token token;
  };
  std::vector<base::LeaseId> leases;
  std::vector<Hold> holds;
  std::vector<locks::Command> commands;
  bool others_are_safe = false;  // the rule is set that lets all clients without a name go on
};

class Tenant {
 public:
  Tenant(World& world, Cluster& cluster, ReadChecker& reads, Tenancy& tenancy,
         const Options& options, uint32_t index);
  void start();
  void drain();
  bool idle() const { return operations_.empty(); }
  std::string describe() const;

 private:
  struct Operation {
    locks::Command command;
    uint64_t attempt = 0;
    std::function<bool()> is_forbidden = nullptr;  // of an early acquire: its renewal
  };

  void act();
  void use_locks();
  void use_lease();
  void administer();
  locks::Acquire draw_acquire();
  locks::Txn draw_txn();
  locks::SetRule draw_rule();
  base::LeaseId some_lease();
  base::Principal principal();

  void issue(locks::Body body);
  void send(uint64_t serial);
  void on_result(uint64_t serial, uint64_t attempt, const CallResult& result);
  void on_answer(const locks::Command& command, const locks::Answer& answer);
  uint32_t some_node();

  void intrude();
  // Sends a command of that role once, or registers its client first.
  struct Role {
    base::Principal by;
    base::ClientId client = {};
    uint64_t number = 0;
  };
  void send_once(Role& role, locks::Body body);

  void renew();
  void replay_another();
  // Gives a function that says whether `holds` is still true, and was so ever since a change of
  // rights that was answered before now.
  std::function<bool()> settled(std::function<bool(const locks::SimpleModel&)> holds) const;
  std::function<bool()> forbids_renewal(base::LeaseId lease, const base::Principal& by) const;

  World& world_;
  Cluster& cluster_;
  ReadChecker& reads_;
  Tenancy& tenancy_;
  const Options& options_;
  const uint32_t index_;
  const uint32_t host_;  // whose network it shares
  base::Random random_;
  base::Random earliness_;
  bool draining_ = false;

  const bool has_intruder_;  // the same for all tenants of a run
  base::Random intrusions_;
  Role bystander_, intruder_;
  base::LeaseId bystanders_lease_;

  base::ClientId client_;
  base::LeaseId lease_;
  std::vector<Tenancy::Hold> holds_;
  uint64_t last_serial_ = 0;                  // also the number of the operation
  std::map<uint64_t, Operation> operations_;  // by serial
};

}  // namespace holdfast::sim
