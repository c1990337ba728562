#include "tests/sim/real_store.h"

#include <sqlite3.h>

#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/store/mend_state.h"
#include "lockcore/store/sqlite.h"
#include "lockcore/store/wal_mark.h"

namespace holdfast::sim {
namespace {

using store_test::FaultDisk;
using store_test::Keep;

constexpr const char* kBackup = "/backup";
constexpr const char* kDir = "/node";
// Sooner than the daemon does it: so that short runs see checkpoints.
constexpr uint64_t kCheckpointBytes = 256 * 1024;

Keep draw_keep(base::Random& random) {
  constexpr Keep kKinds[] = {Keep::kNothing, Keep::kEverything, Keep::kSectors, Keep::kBlocks};
  return kKinds[random.below(4)];
}

// Damage in the page that a checkpoint copied last looks like a checkpoint that has lost its WAL,
// and the node refuses to start. The damage that is simulated lies in other pages.
void forget_last_checkpoint(FaultDisk& disk) {
  store::WalMarkFile mark(disk, std::string(kDir) + "/log.db-mark");
  if (const auto main = mark.found_main()) mark.put(store::MainMark{main->reached, 0, {}});
}

}  // namespace

RealStore::RealStore(base::NodeId self, base::Incarnation incarnation, Clock clock)
    : self_(self),
      incarnation_(incarnation),
      clock_(std::move(clock)),
      openings_(incarnation.value),
      disk_(std::make_unique<FaultDisk>()) {}

void RealStore::seed_sqlite(uint64_t seed) {
  sqlite3_initialize();
  // Zero would mean the system's own random numbers.
  sqlite3_test_control(SQLITE_TESTCTRL_PRNG_SEED, static_cast<int>(seed | 1), nullptr);
}

void RealStore::open() {
  while (!is_copy_ && openings_.chance(is_state_damaged_ ? 0.5 : 0.1)) die_while_opening();
  open_once();
}

// Killed before one of its changes to the disk, or after the last of them.
void RealStore::die_while_opening() {
  constexpr uint64_t kChanges = 100;  // so many it takes to begin a state anew
  uint64_t left = openings_.below(kChanges);
  std::optional<store_test::DiskImage> then;
  disk_->before_change([&] {
    if (left-- == 0) then = disk_->image();
  });
  const bool was_damaged = is_state_damaged_;
  open_once();
  is_state_damaged_ = was_damaged;
  end(then ? std::move(*then) : disk_->image(), openings_);
}

void RealStore::open_once() {
  HF_ASSERT(!is_open());
  const std::string boot = "boot " + std::to_string(disk_->image().boot);
  log_ = std::make_unique<store::LogDb>(kDir, self_, incarnation_, boot, *disk_);
  std::unique_ptr<store::StateDb> state = open_state();
  keeper_ = std::make_unique<store::StateKeeper>(*disk_, kDir, incarnation_, log_->state_file(),
                                                 std::move(state), clock_);
}

// As daemon/start/store.cc does it where others vote.
std::unique_ptr<store::StateDb> RealStore::open_state() {
  std::unique_ptr<store::StateDb> state;
  try {
    state =
        std::make_unique<store::StateDb>(kDir, log_->state_file(), incarnation_, *disk_, kHistory);
    if (is_state_damaged_) state->load();
  } catch (const store::StoreError& error) {
    if (error.kind != store::StoreError::Kind::kDamaged || !is_state_damaged_) throw;
    state.reset();
    state = store::begin_state_anew(kDir, *log_, *disk_);
  }
  is_state_damaged_ = false;
  return state;
}

void RealStore::write(std::span<const base::LogWrite> writes) {
  log_->write(writes);
  if (log_->wal_bytes() >= kCheckpointBytes) log_->checkpoint();
}

void RealStore::write(const base::StateWrite& write) {
  keeper_->state().write(write);
  keeper_->checkpoint_if_due();
}

std::vector<base::Entry> RealStore::read_log(base::Slot from, base::Slot to, size_t max_bytes) {
  std::optional<base::Slot> damaged;  // Disk knows which
  return log_->read(from, to, max_bytes, &damaged);
}

store::EventsPage RealStore::history() {
  // On this disk connections don't keep out of each other's way.
  FaultDisk copy(disk_->image());
  store::StateReader reader(std::string(kDir) + "/" + state_file(), copy);
  store::EventsPage all;
  for (bool more = true, is_last = false; more;) {
    auto found = reader.events({.after = all.upto, .limit = 50, .max_bytes = 3'000});
    HF_ASSERT(std::holds_alternative<store::EventsPage>(found));
    auto& page = std::get<store::EventsPage>(found);
    more = page.upto > all.upto;
    HF_ASSERT(!more || !is_last);  // only behind the last event there is nothing
    is_last = page.events.empty();
    all.upto = page.upto;
    all.pruned_through = page.pruned_through;
    std::ranges::move(page.events, std::back_inserter(all.events));
  }
  // An owner's row goes with its last event: by then there must be no other that names it.
  const auto orphans = reader.sql({.text = "SELECT e.revision FROM event e JOIN event_owner o "
                                           "ON e.owner = o.owner WHERE e.revision > o.last_event",
                                   .max_rows = 1,
                                   .max_bytes = 1'000});
  HF_ASSERT(std::get<store::SqlRows>(orphans).rows.empty());
  return all;
}

std::optional<uint64_t> RealStore::write_snapshot(const base::SnapshotPart& part) {
  return keeper_->write(part);
}

RealStore::CheckedSnapshot RealStore::check_snapshot(base::SnapshotId id) {
  CheckedSnapshot found;
  const store::SnapshotChecked checked = keeper_->check(id, [&found](base::StateRows rows) {
    found.rows = std::move(rows);
    return std::optional<std::string>();
  });
  found.file = checked.file;
  if (checked.refused) {
    found.rows.reset();
    found.refused = *checked.refused;
  }
  return found;
}

// -- a new cell -----------------------------------------------------------------------------------

std::string RealStore::backup() {
  keeper_->state().checkpoint();
  return disk_->file(std::string(kDir) + "/" + state_file()).cache.all();
}

store::BackupInfo RealStore::inspect(const std::string& backup) {
  RealStore reader({}, {}, nullptr);
  reader.disk_->create(kBackup)->write(0, backup);
  return store::inspect_backup(kBackup, *reader.disk_);
}

std::shared_ptr<RealStore> RealStore::restored(const std::string& backup, base::NodeId self,
                                               const store::NewCell& cell, Clock clock) {
  auto made =
      std::make_shared<RealStore>(self, cell.config.find(self)->incarnation, std::move(clock));
  made->disk_->create(kBackup)->write(0, backup);
  store::restore_backup(kBackup, kDir, self, cell, *made->disk_);
  return made;
}

void RealStore::go_on_alone(const store::NewCell& cell) {
  keeper_->state().checkpoint();
  const std::string source = std::string(kDir) + "/" + state_file();
  keeper_.reset();
  store::found_from(source, kDir, *log_, cell, *disk_);
  log_.reset();
}

// -- the end --------------------------------------------------------------------------------------

void RealStore::fail_soon(base::Random& random) {
  constexpr FaultDisk::Fault kKinds[] = {FaultDisk::Fault::kForever, FaultDisk::Fault::kTorn,
                                         FaultDisk::Fault::kFull};
  const FaultDisk::Fault kind = kKinds[random.below(3)];
  disk_->fail_at(1 + random.below(12), kind);
}

void RealStore::end(base::Random& random) {
  end(disk_->image(), random);
}

// What is closed here, a process that was killed leaves open.
void RealStore::end(store_test::DiskImage image, base::Random& random) {
  keeper_.reset();
  log_.reset();
  if (random.chance(0.5)) {
    const Keep of_log = draw_keep(random), of_state = draw_keep(random);
    const auto keep = [&](const std::string& path) {
      return path.find("/log.db") != std::string::npos ? of_log : of_state;
    };
    image.lose_power(keep, random);
  }
  disk_ = std::make_unique<FaultDisk>(std::move(image));
}

// Of those values of a row that its checksum is to guard. SQLite's own pages stay whole: what it
// finds in them the store's own tests show.
bool RealStore::flip_bit(const std::string& file, const std::string& table,
                         const std::string& where, base::Random& random) {
  HF_ASSERT(!is_open());
  const std::string path = std::string(kDir) + "/" + file;
  bool is_flipped = false;
  {
    store::Connection db(*disk_, path, {.exclusive = true});
    store::Statement columns(db, "SELECT name FROM pragma_table_info('" + table +
                                     "') WHERE pk = 0 AND type = 'INTEGER' AND name <> 'slot_sum'");
    std::vector<std::string> names;
    while (columns.step()) names.emplace_back(columns.bytes(0));
    columns.reset();
    const std::string& name = names.at(random.below(names.size()));
    db.exec(("UPDATE " + table + " SET " + name + " = (" + name + " | 1) - (" + name +
             " & 1) WHERE " + where)
                .c_str());
    is_flipped = sqlite3_changes(db.handle()) > 0;
    db.checkpoint();
  }
  disk_->remove(path + "-wal");
  return is_flipped;
}

void RealStore::damage_log(const std::set<base::Slot>& slots, base::Random& random) {
  for (const base::Slot slot : slots) {
    flip_bit("log.db", "log", "slot = " + std::to_string(slot.value), random);
  }
  forget_last_checkpoint(*disk_);
}

void RealStore::lose_log() {
  HF_ASSERT(!is_open());
  const std::string path = std::string(kDir) + "/log.db";
  uint64_t root = 0;  // of the table's tree
  {
    store::Connection db(*disk_, path, {.exclusive = true});
    store::Statement select(db,
                            "SELECT (rootpage - 1) * page_size FROM sqlite_schema, pragma_page_size"
                            " WHERE name = 'log'");
    HF_ASSERT(select.step());
    root = select.number(0);
    select.reset();
    db.checkpoint();
  }
  disk_->remove(path + "-wal");
  disk_->sync_directory(kDir);  // else it comes back after a power failure, and with it the rows
  const auto file = disk_->open(path);
  file->write(root, std::string(8, '\0'));
  file->sync();
  forget_last_checkpoint(*disk_);
}

void RealStore::damage_state(const std::string& file, base::Random& random) {
  if (is_state_damaged_) return;  // the same bit would flip back
  constexpr const char* kTables[] = {"member", "client", "lease", "lock"};
  const std::string table = kTables[random.below(4)];
  if (!flip_bit(file, table, "true", random)) flip_bit(file, "meta", "true", random);
  is_state_damaged_ = true;
}

std::shared_ptr<RealStore> RealStore::durable_copy() const {
  auto copy = std::make_shared<RealStore>(self_, incarnation_, clock_);
  store_test::DiskImage image = disk_->image();
  base::Random nothing_is_drawn(0);
  image.lose_power(Keep::kNothing, nothing_is_drawn);
  copy->disk_ = std::make_unique<FaultDisk>(std::move(image));
  copy->is_state_damaged_ = is_state_damaged_;
  copy->is_copy_ = true;
  return copy;
}

}  // namespace holdfast::sim
