// Cluster: the machines of one cell, the network between them, and what clients ask of them.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/beginning.h"
#include "tests/sim/links.h"
#include "tests/sim/machine.h"
#include "tests/sim/network.h"
#include "tests/sim/options.h"
#include "tests/sim/oracles.h"
#include "tests/sim/world.h"

namespace holdfast::sim {

class Cluster {
 public:
  // `beginning`: of a cell that isn't founded by empty nodes; or null.
  Cluster(World& world, const Options& options, Beginning* beginning = nullptr);

  uint32_t size() const { return static_cast<uint32_t>(machines_.size()); }
  // Calls of clients, subject to the network's delays and losses; `done` may never be called.
  void command(uint32_t client, uint32_t node, locks::Command command, CallDone done);
  void renew(uint32_t client, uint32_t node, node::RenewRequest request, CallDone done);
  // `here`: by whichever node, else by the leader.
  void read(uint32_t client, uint32_t node, bool here, CallDone done);
  void admin(uint32_t node, node::AdminRequest request, CallDone done);

  std::vector<std::unique_ptr<Machine>>& machines() { return machines_; }
  Network& network() { return network_; }
  Links& links() { return links_; }
  FenceChecker& fence() { return oracles_.fence; }
  ModelChecker& model() { return oracles_.model; }
  ClockChecker& clocks() { return oracles_.clocks; }
  Oracles& oracles() { return oracles_; }

  // Who belongs to the cell, by what is chosen.
  const base::Config& config() const { return oracles_.log.config(); }
  // Whether the cell is quiet: a leader, nothing pending, and everybody has applied what the leader
  // had at the last look. (It goes on: leases are renewed, and checkpointed.) Else says what isn't.
  std::optional<std::string> unsettled();
  // Checks all invariants and whole states.
  void look_at_all();
  std::optional<uint32_t> active_node() const;
  // Of the voters so many are there, on their feet and whole, that they can go on.
  bool has_quorum() const;
  // Whether a member is where the cell began, for whoever knows those addresses alone.
  bool is_found() const;
  // Who leads, or would say so; 0: nobody.
  base::NodeId leader() const;
  const locks::LockTable* table(uint32_t node) const;

 private:
  bool is_fit(base::NodeId node) const;
  struct Call;
  void call(uint32_t client, uint32_t node, base::AnswerKey key, Ask ask, CallDone done,
            bool here = false);
  void send_back(const std::shared_ptr<Call>& call, const CallResult& result);
  void answer(const Call& call, const CallResult& result);
  std::optional<std::string> unsettled(const Machine& machine,
                                       const locks::LockTable& leader) const;
  void ask_to_read(uint32_t index);
  std::optional<base::NodeId> unremembered_peer(const Machine& machine) const;
  bool can_hear_of_removal(const Machine& machine) const;
  std::string standing() const;
  std::optional<std::string> unsettled_stranger(const Machine& machine) const;

  World& world_;
  const Options& options_;
  Network network_;
  Oracles oracles_;
  Links links_;
  std::vector<std::unique_ptr<Machine>> machines_;
  std::vector<base::Slot> looks_;    // what the leader had applied at each look since faults ended
  std::set<base::NodeId> readable_;  // have answered a read since then
};

}  // namespace holdfast::sim
