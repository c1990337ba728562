#include "daemon/start/start_history.h"

#include <fstream>

#include "daemon/system/wall_clock.h"
#include "lockcore/store/file_system.h"

namespace holdfast::daemon {
namespace {

constexpr const char* kStartsFile = "/starts";
constexpr size_t kMaxStarts = 20;

void write_starts(const std::string& data_dir, const std::vector<Start>& starts) {
  std::ofstream file(data_dir + kStartsFile);
  for (const Start& start : starts) file << start.wall_ms << ' ' << start.has_stopped << '\n';
  if (file) store::give_to_directory_owner(data_dir + kStartsFile);
}

}  // namespace

std::vector<Start> note_start(const std::string& data_dir) {
  std::vector<Start> starts;
  std::ifstream file(data_dir + kStartsFile);
  for (Start start; starts.size() < kMaxStarts && file >> start.wall_ms >> start.has_stopped;) {
    if (start.wall_ms > 0) starts.push_back(start);
  }
  if (starts.size() == kMaxStarts) starts.erase(starts.begin());
  starts.push_back({static_cast<int64_t>(wall_clock_ms())});
  write_starts(data_dir, starts);
  return starts;
}

void note_clean_stop(const std::string& data_dir, std::vector<Start> starts) {
  starts.back().has_stopped = true;
  write_starts(data_dir, starts);
}

}  // namespace holdfast::daemon
