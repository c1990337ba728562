#include "daemon/driver/cell_time.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <fstream>

#include <fmt/format.h>

#include "lockcore/node/cell_clock.h"
#include "rpc/loop/boottime.h"

namespace holdfast::daemon {
namespace {

std::string path_of(const std::string& data_dir) {
  return data_dir + "/cell-time";
}

// Whose clock it is: another boot, or another container's time, says nothing about this one.
std::string clock_id() {
  std::ifstream file("/proc/sys/kernel/random/boot_id");
  std::string boot;
  file >> boot;
  std::array<char, 64> space{};
  const ssize_t length = readlink("/proc/self/ns/time", space.data(), space.size());
  return boot + "/" + std::string(space.data(), static_cast<size_t>(std::max<ssize_t>(length, 0)));
}

void write_cell_time(const std::string& path, const std::string& line) {
  int file = open(path.c_str(), O_WRONLY | O_CLOEXEC);
  if (file < 0) {
    file = open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    store::give_to_directory_owner(path);
  }
  if (file < 0) return;
  [[maybe_unused]] const ssize_t written = ::write(file, line.data(), line.size());
  ::close(file);
}

}  // namespace

void note_cell_time(store::WriterThreads& writer, const std::string& data_dir,
                    const CellTime& now) {
  static const std::string clock = clock_id();
  // Always as long, so that nothing of the last one is left.
  std::string line = fmt::format("{} {:016x} {:020} {:020} {:020}\n", clock, now.cell.value,
                                 now.recorded.value, now.ms, rpc::boottime_now().ns);
  writer.run_after_record(
      [path = path_of(data_dir), line = std::move(line)] { write_cell_time(path, line); });
}

uint64_t noted_cell_time_ms(const std::string& data_dir, base::CellId cell, base::Slot recorded) {
  std::ifstream file(path_of(data_dir));
  std::string clock;
  uint64_t of_cell = 0, of_slot = 0, ms = 0;
  int64_t at_ns = 0;
  file >> clock >> std::hex >> of_cell >> std::dec >> of_slot >> ms >> at_ns;
  const base::Instant now = rpc::boottime_now();
  const bool is_known = file && clock == clock_id() && of_cell == cell.value &&
                        of_slot == recorded.value && at_ns >= 0 && at_ns <= now.ns;
  if (!is_known) return 0;
  node::CellClock counted;
  counted.set(ms, {at_ns});
  return counted.ms(now);
}

}  // namespace holdfast::daemon
