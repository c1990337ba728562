// S5: a restored or forced cell grants nothing until the old cell's leases must have expired.
//
// The wait is stored as two ordinary drains, so it needs no feature level:
//
//   ""          blocks every lock. It is either the wait's own drain or an operator's.
//   "/restore"  matches no lock, because no name begins with a slash. The wait lasts as long as it
//               exists, and its `limits.leases` is the cell time at which the leader ends it.
//
// store/new_cell.cc writes them, and node/restore_wait.cc ends them. A node of 0.9.0 applies the
// same commands. As a leader it grants no lock either, but it attaches keys and never ends the
// wait.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <string>

#include "lockcore/base/state_rows.h"

namespace holdfast::base {

constexpr uint64_t kLeastDefaultRestoreWaitMs = 10'000;
constexpr const char* kRestoreWaitPrefix = "/restore";
constexpr const char* kRestoreWaitAuthor = "restore";
constexpr const char* kRestoreWaitReason =
    "the cell was restored, and waits for the old cell's leases to expire";

inline PolicyKey whole_cell_drain_key() {
  return {PolicyKind::kDrain, ""};
}

inline PolicyKey restore_timer_key() {
  return {PolicyKind::kDrain, kRestoreWaitPrefix};
}

inline PolicyRow restore_drain(uint64_t wall_ms) {
  return {whole_cell_drain_key(), {}, kRestoreWaitReason, kRestoreWaitAuthor, wall_ms};
}

inline PolicyRow restore_timer(uint64_t end_cell_ms, uint64_t wall_ms) {
  return {restore_timer_key(),
          {.leases = end_cell_ms},
          kRestoreWaitReason,
          kRestoreWaitAuthor,
          wall_ms};
}

inline bool is_restore_drain(const PolicyRow& row) {
  return row.key == whole_cell_drain_key() && row.by == kRestoreWaitAuthor;
}

inline uint64_t end_of_restore_timer(const PolicyRow& timer) {
  return timer.limits.leases;
}

inline std::string restore_wait_text(uint64_t left_ms) {
  return fmt::format(
      "the cell was restored, and waits another {} s for the old cell's leases to expire",
      (left_ms + 999) / 1000);
}

inline std::string restore_wait_advice() {
  return fmt::format("If all old holders have stopped, end the wait with `lockctl drain --end {}`.",
                     kRestoreWaitPrefix);
}

}  // namespace holdfast::base
