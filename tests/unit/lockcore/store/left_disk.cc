#include "tests/unit/lockcore/store/left_disk.h"

#include "lockcore/base/assert.h"
#include "lockcore/store/store_error.h"

namespace holdfast::store_test {

Left leave() {
  FaultDisk disk;
  Left left;
  const Ended ended = live(disk, script(), left.expected);
  HF_ASSERT(!ended.has_failed);
  left.expected.may_state_lag = true;
  left.image = disk.image();
  return left;
}

Left leave_without_wals() {
  Left left = leave();
  FaultDisk disk(left.image);
  const Ended ended = live(disk,
                           {{"start", [](ScriptedNode& node) { node.start(); }},
                            {"log", [](ScriptedNode& node) { node.checkpoint_log(); }},
                            {"state", [](ScriptedNode& node) { node.checkpoint_state(); }}},
                           left.expected);
  HF_ASSERT(!ended.has_failed);
  left.image = disk.image();
  left.image.names.erase("/node/log.db-wal");
  left.image.names.erase(std::string(kStateFile) + "-wal");
  return left;
}

std::string try_out(const DiskImage& image, const Left& left, Tally& tally) {
  try {
    FaultDisk looked_at(image);
    Expected expected = left.expected;
    if (std::string wrong = check_restart(looked_at, expected); !wrong.empty()) return wrong;
    FaultDisk used(image);
    expected = left.expected;
    const Ended ended = live(used, sequel(), expected);
    if (ended.has_failed && !ended.is_damage) return ended.step + ": " + ended.message;
    if (ended.has_failed) {
      ++tally.detected;
      return "";
    }
    std::string wrong = check_restart(used, expected);
    if (!wrong.empty()) return "after it went on: " + wrong;
    ++tally.harmless;
  } catch (const store::StoreError& error) {
    const std::string message = error.what();
    // It is named: by the file, and as what it is.
    const bool is_io = error.kind == store::StoreError::Kind::kIo;
    if (!message.starts_with("/node/") || is_io) return message;
    ++tally.detected;
  }
  return "";
}

}  // namespace holdfast::store_test
