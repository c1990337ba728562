#include "tests/sim/drill.h"

#include <utility>
#include <vector>

#include "lockcore/base/assert.h"
#include "lockcore/base/kinship.h"
#include "lockcore/store/new_cell.h"

namespace holdfast::sim {

Drill::Drill(World& world, Cluster& cluster, base::NodeId member, int64_t until)
    : world_(world),
      cluster_(cluster),
      member_(member),
      until_(until),
      random_(world.stream("drill", member.value)) {
  std::vector<const Disk*> disks;
  for (const auto& machine : cluster.machines()) {
    if (machine->up() && machine->disk().is_whole()) disks.push_back(&machine->disk());
  }
  if (disks.empty()) return;
  restore(*disks[random_.below(disks.size())]);
  lead();
  answer_dials();
}

void Drill::restore(const Disk& disk) {
  const RealStore::Clock clock = [] { return std::chrono::steady_clock::time_point(); };
  const std::shared_ptr<RealStore> source = disk.real_copy(clock);
  source->open();
  const std::string backup = source->backup();
  const store::BackupInfo info = RealStore::inspect(backup);

  node::Options options;
  options.paxos.self = {1};
  options.paxos.address = drill_address(member_);
  const base::Member self{options.paxos.self, base::descendant_of(info.incarnation, random_.next()),
                          options.paxos.address, true};
  store::NewCell cell =
      store::cell_after(info.meta, info.meta.applied, static_cast<uint64_t>(world_.wall_ms()), {});
  cell.wait_ms = 0;
  cell.config = {store::heir_id(info, random_.next()), {1}, {self}, {}, base::kFeatureLevel};
  const std::shared_ptr<RealStore> made = RealStore::restored(backup, self.id, cell, clock);
  made->open();
  locks::LockTable table;
  HF_ASSERT(!table.restore(made->load()));
  base::RecoveredLog log = made->recover(table.meta().applied);
  node_ = std::make_unique<node::Node>(options, std::move(log), std::move(table), base::Instant{});
}

// A cell that never led would end nothing in any case.
void Drill::lead() {
  constexpr int kMostTurns = 20;
  base::WriteId written;
  for (int turn = 0; turn < kMostTurns && !node_->active(); ++turn) {
    node::Effects fx;
    if (written) node_->on_written(std::exchange(written, {}), {}, fx);
    node_->on_tick({}, fx);
    node_->finish_turn({}, {static_cast<uint64_t>(world_.wall_ms())}, fx);
    if (!fx.paxos.writes.empty()) written = fx.paxos.writes.back().id;
  }
  HF_ASSERT(node_->active());
}

void Drill::answer_dials() {
  if (world_.now() >= until_) return;
  for (const auto& machine : cluster_.machines()) {
    if (machine->id() == member_) continue;
    machine->deliver(machine->process(), [this](node::Node& dialler, base::Instant now,
                                                node::Effects& fx) { answer(dialler, now, fx); });
  }
  world_.after(draw_between(random_, 20, 300) * kMs, [this] { answer_dials(); });
}

void Drill::answer(node::Node& dialler, base::Instant now, node::Effects& fx) {
  const base::Member* member = dialler.replica().config().find(member_);
  if (member == nullptr || member->address != drill_address(member_) || fx.paxos.fatal) return;
  node::Effects ignored;
  std::optional<paxos::Refusal> refusal = node_->on_hello(dialler.hello(), {}, ignored);
  HF_ASSERT(refusal.has_value());
  paxos::Hello hello = node_->hello();
  hello.dialled = member->address;
  refusal->hello = std::make_shared<const paxos::Hello>(std::move(hello));
  dialler.on_refused(member_, *refusal, now, fx);
  cluster_.oracles().lives.on_met_drill(dialler.hello().node, fx.paxos.fatal.has_value());
}

}  // namespace holdfast::sim
