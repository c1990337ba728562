#include "lockcore/node/last_state.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "lockcore/base/mutant.h"
#include "lockcore/locks/command.h"

namespace holdfast::node {
namespace {

// It may have been chosen, and with that told to somebody: nobody is left who could say that it
// wasn't. A gap ends it: what stood there may have been anything. Returns what can't be applied.
std::optional<std::string> apply_accepted(const base::RecoveredLog& log, base::FeatureLevel level,
                                          locks::LockTable& table) {
  locks::Applied ignored;
  for (const base::Entry& entry : log.entries) {
    if (entry.slot != table.meta().applied.next()) break;
    std::optional<locks::Batch> batch;
    if (entry.kind != base::EntryKind::kNoOp) {
      std::string why;
      batch = locks::decode_batch(*entry.value, why, level);
      if (!batch) {
        return "slot " + std::to_string(entry.slot.value) + " can't be applied: " + why +
               "; use the version of holdfastd that wrote it";
      }
    }
    ignored.clear();
    table.apply(entry.slot, batch ? &*batch : nullptr, ignored);
  }
  return std::nullopt;
}

}  // namespace

std::variant<LastState, std::string> last_state_of(const base::RecoveredLog& log,
                                                   base::FeatureLevel level,
                                                   locks::LockTable& table) {
  const base::Slot recorded = table.meta().applied;
  if (!HF_MUTANT(accepted_rows_ignored)) {
    if (auto refused = apply_accepted(log, level, table)) return std::move(*refused);
  }
  LastState last;
  last.cell = base::config_in_force(log.config, table.config());
  last.meta = table.meta();
  last.last_slot = std::max(log.last_slot, last.meta.applied);
  if (last.meta.applied != recorded) last.unrecorded = table.take_changes();
  return last;
}

}  // namespace holdfast::node
