#include "tests/sim/afterlife.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "lockcore/base/assert.h"
#include "lockcore/base/kinship.h"
#include "lockcore/node/last_state.h"
#include "lockcore/store/new_cell.h"
#include "tests/sim/library/library_process.h"
#include "tests/sim/run.h"
#include "tests/sim/schedule.h"

namespace holdfast::sim {
namespace {

constexpr int64_t kHourMs = 3'600'000;

RealStore::Clock clock_of(const World& world) {
  return [&world] {
    return std::chrono::steady_clock::time_point(std::chrono::nanoseconds(world.now()));
  };
}

base::Member member_of(uint64_t id, base::Incarnation incarnation) {
  return {base::NodeId{id}, incarnation, first_address({id}), true};
}

// What of it is there after a power failure.
Directory look_into(const RealStore& made) {
  const std::shared_ptr<RealStore> store = made.durable_copy();
  store->open();
  Directory found;
  found.rows = store->load();
  found.log = store->recover(found.rows.meta.applied);
  found.state_file = store->state_file();
  found.store = store->durable_copy();
  return found;
}

}  // namespace

struct Afterlife::Made {
  std::map<base::NodeId, Directory> directories;
  locks::SimpleModel old;  // of what was gone on from
  base::Slot last_slot;
};

Afterlife::Afterlife(World& world, const Options& options)
    : world_(world), options_(options), random_(world.stream("afterlife")), heirs_(world) {}

// -- what is left ---------------------------------------------------------------------------------

void Afterlife::watch(Life& life) {
  newest_ = &life;
  if (options_.afterlives == 0) return;
  for (int64_t moments = between(1, 3); moments > 0; --moments) {
    const int64_t at_ms = between(kCalmStartMs, kCalmStartMs + life.options().run_ms);
    world_.after(at_ms * kMs, [this, &life] { keep(life); });
  }
}

void Afterlife::keep(Life& life) {
  Legacy legacy{&life, {}};
  for (const auto& machine : life.cluster().machines()) {
    const Disk& disk = machine->disk();
    if (life.cluster().oracles().lives.is_stranger(machine->id())) continue;
    // What a crash left of a real store is seen at the next start.
    if (!disk.is_whole() || (disk.is_real() && !machine->up())) continue;
    heirs_.on_lived(disk.cell());
    legacy.disks.push_back(disk.durable_copy());
  }
  if (!legacy.disks.empty()) legacies_.push_back(std::move(legacy));
}

// Often that of the last time. By clocks that are wrong only what the newest cell left has its
// revisions below the next one's: of older ones nobody knows what was made of them meanwhile.
const Afterlife::Legacy* Afterlife::choose_legacy() {
  std::vector<size_t> choice;
  for (size_t i = 0; i < legacies_.size(); ++i) {
    if (options_.odd_wall == 0 || legacies_[i].life == newest_) choice.push_back(i);
  }
  if (choice.empty()) return nullptr;
  const bool again = std::ranges::find(choice, last_legacy_) != choice.end() && random_.chance(0.4);
  if (!again) last_legacy_ = choice[random_.below(choice.size())];
  return &legacies_[last_legacy_];
}

// -- the operator ---------------------------------------------------------------------------------

uint64_t Afterlife::draw_wall_clock() {
  const int64_t now_ms = world_.wall_ms();
  if (options_.odd_wall == 0) return static_cast<uint64_t>(now_ms);
  // One isn't set: it began at 1970 when the machine did.
  const int64_t clocks_ms[] = {between(0, kHourMs), now_ms - kHourMs, now_ms + between(0, kHourMs),
                               now_ms + 100'000 * kHourMs};
  return static_cast<uint64_t>(clocks_ms[random_.below(4)]);
}

// By clocks that are wrong it is the operator who may know how far revisions have gone.
base::Revision Afterlife::draw_least_revision() {
  if (options_.odd_wall == 0 || random_.chance(0.5)) return {};
  return {newest_->cluster().fence().newest().value + (uint64_t{1} << random_.below(50))};
}

// As daemon/start/force_new_cell.cc does it.
Afterlife::Made Afterlife::go_on_alone(const Disk& disk) {
  const std::shared_ptr<RealStore> store = disk.real_copy(clock_of(world_));
  store->open();
  locks::LockTable table;
  HF_ASSERT(!table.restore(store->load()));
  const base::RecoveredLog log = store->recover(table.meta().applied);
  auto last = node::last_state_of(log, base::kFeatureLevel, table);
  HF_ASSERT(std::holds_alternative<node::LastState>(last));
  auto& left = std::get<node::LastState>(last);
  store::NewCell cell = store::cell_after(left.meta, left.last_slot, draw_wall_clock(), least_);
  cell.unrecorded = std::move(left.unrecorded);
  cell.wait_ms = wait_ms_;
  cell.config = {base::descendant_of(log.config.cell, random_.next()),
                 base::ConfigVersion{1},
                 {member_of(log.self.value, log.incarnation)},
                 {},
                 left.cell.level};
  store->go_on_alone(cell);
  return {{{log.self, look_into(*store)}}, {}, disk.last_slot()};
}

// As bindings/cli/verbs/snapshot.cc does it.
Afterlife::Made Afterlife::restore(const Disk& disk, uint32_t nodes) {
  const std::shared_ptr<RealStore> store = disk.real_copy(clock_of(world_));
  store->open();
  const std::string backup = store->backup();
  const store::BackupInfo info = RealStore::inspect(backup);
  const base::MetaRow& last = info.meta;
  store::NewCell cell = store::cell_after(last, last.applied, draw_wall_clock(), least_);
  cell.wait_ms = wait_ms_;
  cell.config = {store::heir_id(info, random_.next()), {1}, {}, {}, base::kFeatureLevel};
  for (uint32_t id = 1; id <= nodes; ++id) {
    cell.config.members.push_back(
        member_of(id, base::descendant_of(info.incarnation, random_.next())));
  }
  Made made{{}, {}, last.applied};
  for (const base::Member& member : cell.config.members) {
    const auto restored = RealStore::restored(backup, member.id, cell, clock_of(world_));
    made.directories.emplace(member.id, look_into(*restored));
  }
  return made;
}

// -- lives ----------------------------------------------------------------------------------------

void Afterlife::run(Totals& totals) {
  for (int64_t left = options_.afterlives; left > 0 && !world_.failed(); --left) {
    keep(*newest_);
    world_.begin_anew();
    const int64_t least_ms = between(1'000, 2'000);
    world_.run_until(world_.now() + (least_ms << random_.below(10)) * kMs);
    const Legacy* legacy = choose_legacy();
    if (legacy == nullptr) return;
    std::unique_ptr<Life> heir = make_heir(*legacy);
    if (world_.failed()) return;
    watch(*lives_.emplace_back(std::move(heir)));
    newest_->run();
    newest_->add_to(totals);
  }
}

std::unique_ptr<Life> Afterlife::make_heir(const Legacy& legacy) {
  const Disk& disk = *legacy.disks[random_.below(legacy.disks.size())];
  const base::Config old = disk.last_config();
  const bool is_alone = old.members.size() == 1 && old.find(disk.self()) != nullptr;
  const bool forced = !is_alone && random_.chance(0.5);
  const uint32_t machines = options_.machines();
  const uint32_t nodes = !forced && machines >= 3 && random_.chance(0.6) ? 3 : 1;
  world_.trace((forced ? name(disk.self()) + " goes on alone"
                       : "a backup is restored for " + std::to_string(nodes) + " nodes") +
               ", from slot " + std::to_string(disk.recorded().value));
  RealStore::seed_sqlite(random_.next());
  least_ = draw_least_revision();
  wait_ms_ = random_.chance(0.5) ? 0 : between(500, 5'000);
  Made made = forced ? go_on_alone(disk) : restore(disk, nodes);
  made.old = legacy.life->cluster().model().model_after(
      disk.recorded(), forced ? disk.unrecorded() : std::vector<base::Entry>());
  FenceChecker& fence = newest_->cluster().fence();
  for (auto& [id, directory] : made.directories) {
    heirs_.on_made(id, directory, {made.old, made.last_slot, fence.newest(), least_, old.level});
    if (options_.store == 0) directory.store = nullptr;
  }
  if (world_.failed()) return nullptr;
  const Directory& first = made.directories.begin()->second;
  Beginning beginning{first.log.config,
                      first.rows,
                      made.old.heir(first.rows.meta.revision.value),
                      fence,
                      std::move(made.directories),
                      {},
                      {}};
  beginning.wait_ms = wait_ms_;
  beginning.model.take_drains_of(first.rows);
  Options options = options_;
  options.is_heir = true;
  options.seed = random_.next();
  options.level = static_cast<int64_t>(beginning.config.level.value);
  options.newer = 0;
  options.nodes = nodes;
  options.spares = machines - nodes;
  options.alone = forced ? static_cast<int64_t>(disk.self().value) : 0;
  options.run_ms = between(1'000, 6'000);
  Faults faults = draw_faults(options);
  if (random_.chance(0.5)) add_stranger(beginning, faults);
  if (options_.survivors != 0) beginning.survivors = survivors(options);
  // A client rightly stays with an old node if the new cell has none of its members' addresses.
  const auto is_succeeded = [&](const base::Config& known) {
    return std::ranges::any_of(known.members, [&](const base::Member& member) {
      return options.founds(member.id) && member.address == first_address(member.id);
    });
  };
  for (const auto& [id, stranger] : beginning.strangers) {
    if (!is_succeeded(stranger.disk->last_config())) beginning.survivors.clear();
  }
  return std::make_unique<Life>(world_, options, std::move(faults), &beginning);
}

// Of the newest cell's programs those that know where the next one is.
std::vector<Survivor> Afterlife::survivors(const Options& next) {
  std::vector<Survivor> found = newest_->workload().survivors();
  std::erase_if(found, [&](const Survivor& survivor) {
    return !survivor.process->knows_founders(next) || !chance_of(random_, options_.survivors);
  });
  if (!found.empty()) {
    world_.trace(std::to_string(found.size()) + " programs go on from the last cell");
  }
  return found;
}

// One that was no majority of its cell, with what it had at some moment. If it stands where a node
// of the new cell should, that one can lose nobody else.
void Afterlife::add_stranger(Beginning& beginning, Faults& faults) {
  const Legacy& legacy = legacies_[random_.below(legacies_.size())];
  const Disk& disk = *legacy.disks[random_.below(legacy.disks.size())];
  const bool takes_a_place = beginning.directories.contains(disk.self());
  if (disk.last_config().voters() < 2) return;
  if (takes_a_place && beginning.directories.size() == 1) return;
  if (takes_a_place) faults.clear();
  world_.trace(name(disk.self()) + " comes back from an older cell");
  beginning.strangers.emplace(
      disk.self(), Beginning::Stranger{disk.durable_copy(), legacy.life->cluster().oracles()});
}

}  // namespace holdfast::sim
