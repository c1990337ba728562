// Feeds: bytes as damage to a data directory: which file, where, and what is written over it there,
// or that it ends there.
// Checks: a start detects it before anything is used, naming the file, or it was harmless: all that
// was acknowledged is there, also after the node went on and started again.
#include <cstdio>

#include "lockcore/base/assert.h"
#include "tests/fuzz/input.h"
#include "tests/unit/lockcore/store/left_disk.h"

namespace holdfast::fuzz {
namespace {

using store_test::FaultDisk;
using store_test::Left;

constexpr const char* kFiles[] = {"log.db", "log.db-wal", "state-0.db", "state-0.db-wal"};
constexpr size_t kSector = 512;
constexpr int kMostPlaces = 8;

uint64_t offset_below(Input& input, uint64_t size) {
  uint64_t offset = 0;
  for (int i = 0; i < 3; ++i) offset = offset << 8 | input.byte();
  return offset % size;
}

void hurt(FaultDisk& disk, Input& input) {
  const std::string path = std::string("/node/") + kFiles[input.below(std::size(kFiles))];
  if (!disk.exists(path) || disk.bytes(path) == 0) return;
  const uint64_t size = disk.bytes(path);
  const uint64_t at = offset_below(input, size);
  const uint64_t kind = input.below(16);
  if (kind == 0) return disk.cut(path, at);
  if (kind > 2) {
    const std::string bytes = input.text(32);
    return disk.overwrite(path, at, bytes.substr(0, size - at));
  }
  // A sector, or all eight of a page, that was never written.
  const uint64_t unit = kind == 1 ? kSector : 8 * kSector;
  const uint64_t begin = at / unit * unit;
  disk.overwrite(path, begin, std::string(std::min(unit, size - begin), '\0'));
}

void check(Input input) {
  static const Left kWithWals = store_test::leave();
  static const Left kWithout = store_test::leave_without_wals();
  const Left& left = input.flag() ? kWithWals : kWithout;
  FaultDisk disk(left.image);
  for (int i = 0; i < kMostPlaces && !input.empty(); ++i) hurt(disk, input);
  store_test::Tally tally;
  const std::string wrong = store_test::try_out(disk.image(), left, tally);
  if (!wrong.empty()) std::fprintf(stderr, "%s\n", wrong.c_str());
  HF_ASSERT(wrong.empty());
}

}  // namespace
}  // namespace holdfast::fuzz

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  holdfast::fuzz::check({data, size});
  return 0;
}
