#include "lockcore/store/new_cell.h"

#include <algorithm>
#include <cerrno>
#include <memory>
#include <utility>
#include <vector>

#include "lockcore/base/assert.h"
#include "lockcore/base/kinship.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/base/restore_wait.h"
#include "lockcore/store/data_dir.h"
#include "lockcore/store/state_db.h"

namespace holdfast::store {
namespace {

constexpr uint64_t kRevisionsAhead = uint64_t{1} << 40;
constexpr int kRevisionBitsPerMs = 20;
constexpr uint64_t kRevisionsPerSecond = uint64_t{1'000} << kRevisionBitsPerMs;
constexpr uint64_t kEarliestMs = uint64_t{1}
                                 << 40;  // November 2004: a clock that says less isn't set
constexpr size_t kCopyBytes = 1 << 20;

void copy_file(FileSystem& files, const std::string& from, const std::string& to) {
  const std::unique_ptr<File> source = files.open_to_read(from);
  if (!source) fail_io(from, "can't open it", ENOENT);
  const std::unique_ptr<File> copy = files.create(to);
  std::vector<char> buffer(kCopyBytes);
  for (uint64_t offset = 0;;) {
    const size_t n = source->read(offset, buffer.data(), buffer.size());
    if (n == 0) break;
    copy->write(offset, {buffer.data(), n});
    offset += n;
  }
  copy->sync();
}

base::Incarnation incarnation_in(const base::Config& config, base::Incarnation self) {
  const auto is_self = [self](const base::Member& member) { return member.incarnation == self; };
  HF_ASSERT(std::ranges::any_of(config.members, is_self));
  return self;
}

const base::PolicyRow* find_policy(const base::StateRows& rows, const base::PolicyKey& key) {
  const auto found = std::ranges::find(rows.policies, key, &base::PolicyRow::key);
  return found != rows.policies.end() ? &*found : nullptr;
}

uint64_t default_wait_ms(const base::StateRows& rows) {
  uint64_t wait_ms = base::kLeastDefaultRestoreWaitMs;
  for (const base::LeaseRow& lease : rows.leases) {
    wait_ms = std::max(wait_ms, lease.ttl_ms + lease.lock_delay_ms);
  }
  // The old cell may itself be waiting: for a lost holder, or for the cell before it.
  uint64_t end_ms = rows.meta.cell_time_ms;
  for (const base::LockRow& lock : rows.locks) end_ms = std::max(end_ms, lock.delay_until_ms);
  if (const base::PolicyRow* timer = find_policy(rows, base::restore_timer_key())) {
    end_ms = std::max(end_ms, base::end_of_restore_timer(*timer));
  }
  return std::max(wait_ms, end_ms - rows.meta.cell_time_ms);
}

// Replaces any wait of the old cell. An operator's drain of the whole cell stays as it is.
void write_wait(const base::StateRows& rows, const NewCell& cell, base::StateWrite& write) {
  const uint64_t wait_ms = cell.wait_ms ? *cell.wait_ms : default_wait_ms(rows);
  const base::PolicyRow* drain = find_policy(rows, base::whole_cell_drain_key());
  if (wait_ms != 0) {
    write.policies.put.push_back(
        base::restore_timer(rows.meta.cell_time_ms + wait_ms, cell.wall_ms));
    if (drain == nullptr) write.policies.put.push_back(base::restore_drain(cell.wall_ms));
    return;
  }
  if (const base::PolicyRow* timer = find_policy(rows, base::restore_timer_key())) {
    write.policies.erase.push_back(timer->key);
  }
  if (drain != nullptr && base::is_restore_drain(*drain))
    write.policies.erase.push_back(drain->key);
}

// Whatever hangs on a lease ends, and clients are unknown: what they were told counts no more.
base::StateWrite endings_of(const base::StateRows& rows, const NewCell& cell) {
  base::StateWrite write;
  write.cell = cell.config.cell;
  write.meta = rows.meta;
  write.meta.applied = cell.applied;
  write.meta.revision = cell.revision;
  write.meta.wall_ms = cell.wall_ms;
  write.meta.config_version = {};
  write.meta.leader = {};
  for (const base::LeaseRow& row : rows.leases) {
    if (!HF_MUTANT(leases_outlive_their_cell)) write.leases.erase.push_back(row.id);
  }
  for (const base::LockRow& row : rows.locks) write.locks.erase.push_back(row.name);
  for (const base::HoldRow& row : rows.holds) write.holds.erase.push_back(row.token);
  for (const base::ForcedHoldRow& row : rows.forced_holds)
    write.forced_holds.erase.push_back(row.token);
  for (const base::WaiterRow& row : rows.waiters) write.waiters.erase.push_back(row.queued);
  for (const base::ClientRow& row : rows.clients) {
    if (!HF_MUTANT(clients_outlive_their_cell)) write.clients.erase.push_back(row.id);
  }
  for (const base::AnswerRow& row : rows.answers) write.answers.erase.push_back(row.key);
  for (const base::KeyRow& row : rows.keys) {
    if (row.lease || HF_MUTANT(no_key_outlives_its_cell)) write.keys.erase.push_back(row.key);
  }
  write_wait(rows, cell, write);
  write.config = base::Config{};  // as founded: log.db has the record
  base::EventRow event;
  event.revision = cell.revision;
  event.type = base::EventType::kForce;
  event.cause = "new cell";
  event.note = cell.note;
  event.at_wall_ms = cell.wall_ms;
  event.at_cell_ms = rows.meta.cell_time_ms;
  write.events = std::make_shared<const base::EventRows>(base::EventRows{std::move(event)});
  return write;
}

}  // namespace

// As long as the clocks by which cells are made are right, the clock is ahead of every revision: a
// cell begins with it at most, and gives out fewer than 2^20 a millisecond. So it is above whatever
// cells of other backups gave out meanwhile, in whichever order they are restored. Counter-example
// to adding kRevisionsAhead to those of the backup in any case: a cell that was restored minutes
// ago is backed up and that restored, and then the first backup once more.
//
// If the clock isn't set, or revisions are ahead of it, one was wrong or an operator said so. Then
// what is restored is ahead of its own old cell, and by the time since the backup of an earlier
// restore of it.
base::Revision revision_of_new_cell(const base::MetaRow& old, uint64_t wall_ms,
                                    base::Revision at_least) {
  if (HF_MUTANT(tokens_go_on)) return std::max(old.revision, at_least);
  if (HF_MUTANT(restored_without_clock)) return {old.revision.value + kRevisionsAhead};
  const base::Revision by_clock{wall_ms << kRevisionBitsPerMs};
  const bool is_clock_ahead =
      wall_ms >= kEarliestMs && old.revision.value + kRevisionsPerSecond <= by_clock.value;
  if (is_clock_ahead && !HF_MUTANT(ahead_of_backup_alone)) return std::max(by_clock, at_least);
  const uint64_t since_ms = wall_ms - std::min(old.wall_ms, wall_ms);
  const uint64_t ahead = kRevisionsAhead + (since_ms << kRevisionBitsPerMs);
  return std::max(base::Revision{old.revision.value + ahead}, at_least);
}

bool goes_on_from_another(const base::MetaRow& meta) {
  return meta.revision.value >= kRevisionsAhead;
}

NewCell cell_after(const base::MetaRow& last, base::Slot last_slot, uint64_t wall_ms,
                   base::Revision at_least) {
  NewCell cell;
  cell.applied = HF_MUTANT(old_rows_stay) ? last.applied.next() : last_slot.next();
  cell.revision = revision_of_new_cell(last, wall_ms, at_least);
  cell.wall_ms = wall_ms;
  return cell;
}

BackupInfo inspect_backup(const std::string& path, FileSystem& files) {
  const StateDb::Contents contents = StateDb::inspect(path, files);
  const base::StateRows& rows = contents.rows;
  return {contents.incarnation, rows.meta,         contents.bytes,      rows.leases.size(),
          rows.locks.size(),    rows.holds.size(), rows.waiters.size(), rows.clients.size(),
          contents.events,      rows.rules,        contents.cell,       default_wait_ms(rows)};
}

base::CellId heir_id(const BackupInfo& backup, uint64_t random) {
  const base::CellId origin = backup.cell ? backup.cell : base::CellId{backup.incarnation.value};
  return base::descendant_of(origin, random);
}

// All founders write the same: nothing here may be the node's own.
void found_above(const std::string& dir, LogDb& log, const base::Config& config,
                 base::Revision above, FileSystem& files) {
  constexpr base::Slot kBegin{1};
  const std::string name = "state-" + std::to_string(kBegin.value) + ".db";
  {
    StateDb state(dir, name, log.incarnation(), files);
    base::StateWrite write;
    write.meta.applied = kBegin;
    write.meta.revision = above;
    // Each number of a sequential name took a revision.
    write.meta.sequence_floor = std::min(above.value, base::kMaxSequence / 10);
    state.write(write);
    state.checkpoint();
  }
  base::LogWrite write;
  write.config = config;
  write.founding = base::FoundingState::kProposed;
  write.state_file = name;
  write.first_retained = kBegin.next();
  log.write({&write, 1});
}

void found_from(const std::string& source, const std::string& dir, LogDb& log, const NewCell& cell,
                FileSystem& files) {
  const base::Incarnation self = incarnation_in(cell.config, log.incarnation());
  const std::string name = other_state_file(log.state_file());
  const std::string draft = dir + "/" + name + ".new";
  remove_database(files, draft);
  copy_file(files, source, draft);
  // Of a node that was killed the newest part is there alone.
  if (files.bytes(source + "-wal") != 0) copy_file(files, source + "-wal", draft + "-wal");
  StateDb::take_over(files, draft, std::nullopt, self);
  files.remove(draft + "-wal");
  files.rename(draft, dir + "/" + name);
  files.sync_directory(dir);
  {
    StateDb state(dir, name, self, files);
    if (cell.unrecorded.meta.applied) state.write(cell.unrecorded);
    const base::StateRows rows = state.load();
    HF_ASSERT(rows.meta.applied < cell.applied);
    state.write(endings_of(rows, cell));
    state.checkpoint();
  }
  // Until now nothing has changed. From here on the directory is the new cell's.
  base::LogWrite write;
  if (!HF_MUTANT(new_cell_keeps_id)) write.config = cell.config;
  write.founding = base::FoundingState::kFounded;
  write.forget_peers = !HF_MUTANT(old_peers_remembered);
  write.state_file = name;
  write.first_retained = cell.applied.next();
  log.write({&write, 1});
}

void restore_backup(const std::string& backup, const std::string& to, base::NodeId self,
                    const NewCell& cell, FileSystem& files) {
  std::string dir = to;
  while (dir.size() > 1 && dir.back() == '/') dir.pop_back();
  for (const std::string& taken : {dir, dir + ".restoring"}) {
    if (!files.exists(taken)) continue;
    throw StoreError(StoreError::Kind::kForeign,
                     taken +
                         ": exists already; restore into a directory that doesn't exist yet (if an "
                         "interrupted restore left a .restoring directory, remove it)");
  }
  if (is_in_use(files, backup)) {
    throw StoreError(StoreError::Kind::kInUse,
                     backup +
                         ": a running node writes into it; back the cell up with `lockctl "
                         "snapshot save`, and restore that");
  }
  const auto member = std::ranges::find(cell.config.members, self, &base::Member::id);
  HF_ASSERT(member != cell.config.members.end());
  const std::string draft = dir + ".restoring";
  {
    LogDb log(draft, self, member->incarnation, "", files);
    found_from(backup, draft, log, cell, files);
    log.close();
  }
  files.rename(draft, dir);
  const size_t slash = dir.find_last_of('/');
  const std::string parent = dir.substr(0, std::max<size_t>(slash, 1));
  files.sync_directory(slash == std::string::npos ? "." : parent);
}

}  // namespace holdfast::store
