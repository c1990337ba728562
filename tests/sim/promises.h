// Promises: the oracle of a bad day. It derives from the plan's faults what G11 and G5 promise.
//
// At each step it works out whether renewals can be answered, and how long an election and a grant
// may take. Faults come and go, so it adds up the share of that time which each step uses. Of the
// cell itself it knows only which nodes vote, which lead or ask to, and in which ballot.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/cluster.h"
#include "tests/sim/fault.h"

namespace holdfast::sim {

// A command waits for the batch before it, for its own, and for the leader's record (S1). Each
// write may wait for the sync before it.
constexpr int64_t kSyncsPerAnswer = 6;

// What the faults do to the cell at one moment. Nodes count from 1. A node that is not a voter
// counts as absent.
struct Conditions {
  struct Node {
    bool is_down = false;
    bool serves_clients = true;  // they can reach it
    Targets hears = 0;           // itself too, unless it is down or stands still
    int64_t write_ms = 0;        // endless while its disk stalls
    bool operator==(const Node&) const = default;
  };
  Conditions() = default;
  Conditions(const Faults& faults, int64_t size, Targets voting, int64_t at_ms);

  bool hears(int64_t node, int64_t other) const { return (nodes[node].hears >> other & 1) != 0; }
  bool is_majority(Targets among) const;
  int64_t majority_write_ms(Targets among) const;  // endless: they are no majority that can write
  int64_t next_write_ms() const;                   // under the next leader
  bool clients_reach(int64_t leader) const;        // directly, or through another node

  int64_t count = 0;
  Targets voters = 0;
  std::array<Node, kMaxNodes + 1> nodes{};
  std::array<int64_t, kMaxNodes + 1> slow_ms{}, stalled_for_ms{};
  int64_t round_trip_ms = 0;
  int64_t client_delay_ms = 0;  // that a round trip of a client may take longer
  int64_t width = 0;            // bytes a millisecond between nodes; 0: any number
};

class Promises {
 public:
  Promises(World& world, Cluster& cluster, const Options& options, Faults faults);
  void start() { step(); }
  void stop();

  void on_lease_lost(const std::string& holder, int64_t ttl_ms);
  void on_answered() { answer_used_ = 0; }  // the busy program
  void on_holder_died(int64_t ttl_ms) { dead_ = {ttl_ms}; }
  void on_lock_passed_on() { dead_.reset(); }

 private:
  void step();
  Conditions conditions_at(int64_t at_ms) const;
  void note_causes(const Conditions& before);
  bool is_reconfiguring() const;
  void check_new_voters();
  void check_change_is_made(const Fault& asked);
  int64_t restarted_at_ms(int64_t id) const;
  void check_clean_failover(int64_t former_leader, bool is_new);
  bool is_candidate(int64_t id) const;
  bool is_outage(bool has_leader, bool has_changed);
  void note_outage();
  void check_progress();
  bool could_do_better(int64_t within_ms, const Conditions& links, const Conditions& disks) const;
  bool may_resign() const;
  bool must_resign() const;
  int64_t bulk_ms() const;
  int64_t election_ms() const;
  int64_t answer_ms() const;

  World& world_;
  Cluster& cluster_;
  const Options& options_;
  const Faults faults_;
  const int64_t begins_at_;
  bool stopped_ = false;

  int64_t now_ms_ = 0;  // as the faults count
  Conditions now_;
  int64_t leader_ = 1;  // the last one that was active
  base::Ballot ballot_;
  base::ConfigVersion config_;                   // the last one that was chosen
  int64_t cut_since_ms_ = 0, cut_until_ms_ = 0;  // the leader was without a majority
  int64_t may_elect_until_ms_ = 0;               // the faults are a cause for an election
  std::optional<double> election_used_;          // of its time, while one is under way
  struct Outage {                                // no answer is promised
    int64_t since_ms = 0, until_ms = 0;
    bool is_failover = true;  // its only cause is a leader that has died or is paused
  };
  std::vector<Outage> outages_{Outage{}};  // the newest last
  double answer_used_ = 0;
  struct DeadHolder {
    int64_t ttl_ms = 0;
    int64_t counted_ms = 0;  // of that TTL
    double answer_used = 0;
  };
  std::optional<DeadHolder> dead_;
};

}  // namespace holdfast::sim
