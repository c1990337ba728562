// Making a new cell of what an old one left: a backup, or the record of a node whose majority is
// lost (S5). What the old cell granted ends, and no token of it comes again.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "lockcore/base/log_row.h"
#include "lockcore/base/state_rows.h"
#include "lockcore/store/file_system.h"
#include "lockcore/store/log_db.h"

namespace holdfast::store {

// What a backup says; every page and row of it was looked at.
struct BackupInfo {
  base::Incarnation incarnation;  // of the directory that it was saved from
  base::MetaRow meta;
  uint64_t bytes = 0;
  uint64_t leases = 0, locks = 0, holds = 0, waiters = 0, clients = 0, events = 0;
  std::vector<base::RuleRow> rules = {};
  base::CellId cell = {};        // 0: the file doesn't name its cell
  uint64_t default_wait_ms = 0;  // see NewCell::wait_ms
};
// Throws StoreError: damaged, or not a backup. Writes nothing.
BackupInfo inspect_backup(const std::string& path, FileSystem& files = FileSystem::real());

// The id of a cell that is restored from this backup. The old cell recognizes it (base/kinship.h).
base::CellId heir_id(const BackupInfo& backup, uint64_t random);

// With which revision a new cell begins. If the clocks by which cells are made never go back from
// one to the next, it is above all that any cell gave out before; if they do, or aren't set, above
// what the old one may have given out since `old` was recorded.
base::Revision revision_of_new_cell(const base::MetaRow& old, uint64_t wall_ms,
                                    base::Revision at_least);

// Whether the cell with this state was made of an old one: then its revisions began so far ahead.
bool goes_on_from_another(const base::MetaRow& meta);

struct NewCell {
  base::Config config;      // version 1, with the incarnation of every voter
  base::Slot applied;       // above every slot that the old log had
  base::Revision revision;  // the last one that counts as used
  uint64_t wall_ms = 0;
  std::string note;             // for the history: what was done, and why tokens jump
  base::StateWrite unrecorded;  // what the old cell's log did behind its record; mostly nothing
  // How long the new cell grants nothing (base/restore_wait.h). The default covers the longest TTL
  // and lock-delay in the old state.
  std::optional<uint64_t> wait_ms;
};
// Where a cell begins that goes on from what an old one left: `last` is of its state, and nothing
// of its log is above `last_slot`. Who belongs to it, and the note, are the caller's to add.
NewCell cell_after(const base::MetaRow& last, base::Slot last_slot, uint64_t wall_ms,
                   base::Revision at_least);
// P10: the founding record of a cell whose revisions go on above those of the cells that gave way
// to it, together with what every founder begins with: a state without anything in it, as of
// slot 1. `log` is that of a node without a cell, and not used any more afterwards.
void found_above(const std::string& dir, LogDb& log, const base::Config& config,
                 base::Revision above, FileSystem& files = FileSystem::real());

// Writes a state file of the new cell into the directory, from the file at `source`, and makes it
// count with one write to `log`, which is the directory's: rows of the old cell go, and the node is
// a member of the new one. After that `log` is closed, and no more.
void found_from(const std::string& source, const std::string& dir, LogDb& log, const NewCell& cell,
                FileSystem& files = FileSystem::real());

// A directory for one voter of the new cell, from a backup. It must not exist, and is there only
// when it is complete.
void restore_backup(const std::string& backup, const std::string& dir, base::NodeId self,
                    const NewCell& cell, FileSystem& files = FileSystem::real());

}  // namespace holdfast::store
