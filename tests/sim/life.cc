#include "tests/sim/life.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/beginning.h"
#include "tests/sim/last_wait.h"
#include "tests/sim/run.h"

namespace holdfast::sim {

// A node that has caught up records within this time.
constexpr int64_t kToRecordNs = 10'000 * kMs;

Life::Life(World& world, const Options& options, Faults faults, Beginning* beginning)
    : world_(world),
      options_(options),
      begins_at_(world.now()),
      cluster_(world, options_, beginning),
      workload_(world, cluster_, options_,
                beginning ? std::move(beginning->survivors) : std::vector<Survivor>()),
      holders_(world, cluster_, workload_.connections(), options_, faults),
      injector_(world, cluster_, workload_, std::move(faults)) {}

void Life::run() {
  injector_.start();
  world_.run_until(begins_at_ + kCalmStartMs * kMs);
  workload_.start();
  holders_.start();
  world_.run_until(begins_at_ + (kCalmStartMs + options_.run_ms) * kMs);
  if (options_.steady_ms != 0 && !world_.failed()) check_steady();
  injector_.stop();
  holders_.stop();
  workload_.drain();
  // In the end everything pending is answered, every dead lease is gone, and all states are equal.
  std::optional<std::string> unsettled = "";
  bool is_calm = false;
  int64_t end = begins_at_ + (kCalmStartMs + options_.run_ms + options_.quiet_ms) * kMs;
  base::ConfigVersion members;
  base::Slot slowest;
  const int64_t latest_end = end + options_.quiet_ms * kMs;
  while (unsettled && !world_.failed() && world_.now() < end) {
    world_.run_until(world_.now() + 500 * kMs);
    // Programs hear of the last change with a renewal, and their time for that begins with it.
    if (members != cluster_.config().version) {
      members = cluster_.config().version;
      end = std::max(end, world_.now() + options_.ttl_ms * kMs);
    }
    // With tiny messages on slow links, a node needs longer to fetch the whole log.
    const base::Slot before = std::exchange(slowest, slowest_member());
    if (slowest > before) end = std::max(end, std::min(world_.now() + kToRecordNs, latest_end));
    // Each waiter that overstays its max_hold begins a lock-delay, in which the queue must stand.
    if (options_.max_hold != 0 && is_queue_delayed() && end < latest_end) end += 500 * kMs;
    unsettled = workload_.unsettled();
    if (injector_.is_somebody_gone()) {
      if (unsettled && cluster_.has_quorum()) continue;
      injector_.bring_back();
      end = world_.now() + options_.quiet_ms * kMs;
      unsettled = "somebody has come back just now";
      continue;
    }
    if (!unsettled) unsettled = cluster_.unsettled();
    // What the operator still wants it asks for one after the other, and from then on.
    if (!unsettled && !std::exchange(is_calm, true)) end = world_.now() + options_.quiet_ms * kMs;
    if (!unsettled) unsettled = injector_.unsettled();
  }
  if (unsettled) world_.fail(*unsettled);
  if (!world_.failed() && options_.last_wait != 0 && cluster_.is_found()) {
    LastWait(world_, cluster_, workload_.connections(), options_).run();
  }
  if (!world_.failed() && options_.last_crash != 0) outlive_leader();
  if (!world_.failed()) cluster_.look_at_all();
}

// The least slot that a running member has applied, if another one is ahead. Else 0.
base::Slot Life::slowest_member() {
  std::vector<base::Slot> applied;
  for (const auto& machine : cluster_.machines()) {
    if (!machine->up() || cluster_.config().find(machine->id()) == nullptr) continue;
    applied.push_back(machine->node()->table().meta().applied);
  }
  if (applied.empty()) return {};
  const auto [least, most] = std::ranges::minmax(applied);
  return least < most ? least : base::Slot{};
}

bool Life::is_queue_delayed() {
  const std::optional<uint32_t> active = cluster_.active_node();
  if (!active) return false;
  const locks::LockTable& table = *cluster_.table(*active);
  return std::ranges::any_of(table.waited_lock_names("", "", SIZE_MAX), [&](const auto& name) {
    return table.describe(name).delay_until_ms > table.meta().cell_time_ms;
  });
}

// P7: a majority that is up and connected keeps a leader, whatever timers its nodes have.
void Life::check_steady() {
  const std::optional<uint32_t> active = cluster_.active_node();
  const int64_t since = active ? cluster_.machines()[*active]->leads_since() : world_.now();
  if (world_.now() - since >= options_.steady_ms * kMs) return;
  world_.fail("the cell keeps no leader, although all nodes are up and hear each other (P7)");
}

void Life::outlive_leader() {
  const base::NodeId leader = cluster_.leader();
  if (!leader) return;
  cluster_.machines()[leader.value - 1]->crash();
  if (!cluster_.has_quorum()) return;
  workload_.keep_sessions();
  world_.run_until(world_.now() + 2 * options_.ttl_ms * kMs);
}

void Life::add_to(Totals& totals) {
  totals.operations += workload_.operations();
  totals.grants += workload_.grants();
  totals.idle += workload_.grants() == 0;
  totals.fenced += cluster_.fence().refused();
  totals.simulated_s += static_cast<double>(world_.now() - begins_at_) / 1e9;
}

}  // namespace holdfast::sim
