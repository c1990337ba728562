#include "daemon/start/store.h"

#include <fmt/format.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <utility>

#include "daemon/exit_codes.h"
#include "daemon/start/data_home.h"
#include "daemon/system/freed_at_once.h"
#include "daemon/system/log.h"
#include "daemon/system/random.h"
#include "lockcore/store/mend_state.h"

namespace holdfast::daemon {
namespace {

// Another one after each start of the machine; empty where the kernel tells none.
std::string boot_id() {
  std::ifstream file("/proc/sys/kernel/random/boot_id");
  std::string id;
  std::getline(file, id);
  return id;
}

using Kind = store::StoreError::Kind;

void refuse_lost_disk(const base::RecoveredLog& log) {
  if (!log.disk_lost.empty()) throw store::StoreError(Kind::kDiskLost, log.disk_lost);
}

// log.db names it as this node's record, so it was one: its first page is damaged.
bool is_no_database(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  std::string magic(15, ' ');
  file.read(magic.data(), static_cast<std::streamsize>(magic.size()));
  return magic != "SQLite format 3";
}

// state.db is only derived: if it is damaged and other nodes have one, this one begins anew.
base::StateRows load_state(const Config& config, OpenedStore& opened) {
  try {
    opened.state = std::make_unique<store::StateDb>(config.data_dir, opened.log->state_file(),
                                                    opened.log->incarnation());
    return opened.state->load();
  } catch (const store::StoreError& damage) {
    const std::string path = config.data_dir + "/" + opened.log->state_file();
    const bool is_rubbish = damage.kind == Kind::kForeign && is_no_database(path);
    if (damage.kind != Kind::kDamaged && !is_rubbish) throw;
    const base::RecoveredLog log = opened.log->recover({});
    refuse_lost_disk(log);
    if (!others_vote(log.config, config.id) || config.force_new_cell) throw;
    ++opened.damaged;
    log_error(
        "the record is damaged, and not used: continuing with an empty state.db, which will be "
        "rebuilt",
        {{"event", "damage_found"},
         {"reason", damage.problem},
         {"kept_as", fmt::format("{}/{}", config.data_dir, store::kDamagedStateFile)}});
  }
  opened.state.reset();
  opened.state = store::begin_state_anew(config.data_dir, *opened.log);
  return opened.state->load();
}

void refuse_unless_mendable(const Config& config, const base::StateRows& recorded,
                            const base::RecoveredLog& log) {
  if (log.damage.empty()) return;
  if (config.force_new_cell && recorded.meta.applied.next() >= log.first_retained) {
    log_error("the log is damaged, and nobody is left to mend it: the damaged entries are lost",
              {{"event", "damage_found"}, {"reason", log.damage}});
    return;
  }
  const base::Config cell = base::config_in_force(log.config, recorded.config);
  if (others_vote(cell, config.id) && !config.force_new_cell) return;
  throw store::StoreError(Kind::kDamaged, log.damage, store::kReplaceAdvice);
}

}  // namespace

bool others_vote(const base::Config& cell, base::NodeId self) {
  return std::ranges::any_of(cell.members, [self](const base::Member& member) {
    return member.voter && member.id != self;
  });
}

OpenedStore open_store(const Config& config) {
  const FreedAtOnce freed;  // all rows of the record, once they are in the table
  if (config.force_new_cell) require_data(config, "--force-new-cell");
  check_data_home(config);
  OpenedStore opened;
  opened.space = std::make_shared<store::SpaceReserve>(config.data_dir);
  opened.log = std::make_unique<store::LogDb>(config.data_dir, config.id,
                                              base::Incarnation{random_number()}, boot_id());
  base::StateRows rows = load_state(config, opened);
  opened.recovered = opened.log->recover(rows.meta.applied);
  if (const base::Slot slot = opened.log->dropped_through()) {
    ++opened.damaged;
    log_error("a log entry that was already applied is corrupt: dropped it and all earlier entries",
              {{"event", "damage_found"}, {"slot", std::to_string(slot.value)}});
  }
  refuse_lost_disk(opened.recovered);
  refuse_unless_mendable(config, rows, opened.recovered);
  if (!opened.recovered.damage.empty() && opened.damaged == 0 && !config.force_new_cell) {
    opened.damaged = std::max<size_t>(opened.recovered.damaged.size(), 1);
    log_error("data is corrupt or missing: the other nodes will repair it",
              {{"event", "damage_found"}, {"reason", opened.recovered.damage}});
  }
  if (auto contradiction = opened.table.restore(std::move(rows))) {
    throw store::StoreError(Kind::kDamaged,
                            fmt::format("{}/{} is inconsistent: {}. Keep a copy for a bug report, "
                                        "and replace this node with `lockctl member replace`",
                                        config.data_dir, opened.log->state_file(), *contradiction));
  }
  return opened;
}

int exit_code(store::StoreError::Kind kind) {
  return kind == Kind::kIo || kind == Kind::kFull || kind == Kind::kInUse ? kExitIo : kExitConfig;
}

}  // namespace holdfast::daemon
