#include "daemon/start/data_home.h"

#include <filesystem>
#include <memory>
#include <optional>

#include <fmt/format.h>

#include "daemon/system/log.h"
#include "lockcore/store/file_system.h"
#include "lockcore/store/store_error.h"

namespace holdfast::daemon {
namespace {

constexpr const char* kHomeNote = "/data-elsewhere";

std::optional<std::string> noted_home(const std::string& dir) {
  std::error_code error;
  if (!std::filesystem::is_directory(dir, error)) return std::nullopt;
  const std::unique_ptr<store::File> file = store::FileSystem::real().open_to_read(dir + kHomeNote);
  if (!file) return std::nullopt;
  std::string text(file->size(), '\0');
  text.resize(file->read_all(0, text.data(), text.size()));
  return text.substr(0, text.rfind('\n'));
}

bool is_same_directory(const std::string& one, const std::string& other) {
  std::error_code error;
  return one == other || std::filesystem::equivalent(one, other, error);
}

[[noreturn]] void refuse_home(const std::string& why) {
  throw store::StoreError(store::StoreError::Kind::kForeign, why);
}

}  // namespace

bool has_data(const std::string& dir) {
  std::error_code error;
  if (std::filesystem::is_regular_file(dir, error)) return false;
  store::FileSystem& files = store::FileSystem::real();
  return files.exists(dir + "/log.db") || files.exists(dir + "/gave-way");
}

void check_data_home(const Config& config) {
  const std::string& dir = config.data_dir;
  std::error_code error;
  const bool leads_nowhere = !std::filesystem::exists(std::filesystem::status(dir, error)) &&
                             error == std::errc::no_such_file_or_directory;
  if (leads_nowhere && !store::is_missing(dir)) {
    refuse_home(dir +
                ": a symbolic link in its path leads nowhere. Mount its disk, or fix the link");
  }
  if (const auto home = noted_home(dir); home && !is_same_directory(*home, dir)) {
    refuse_home(
        fmt::format("{0}: this node has used {1} since it last ran here, and starting from this "
                    "stale data could grant locks twice. Set data-dir = \"{1}\". If you moved the "
                    "data back here, or abandoned it, run: rm {0}{2}",
                    dir, *home, kHomeNote));
  }
  // A joining node bootstraps nothing, and its cell knows whether it was a member before.
  if (config.service_dir.empty() || !config.join.empty() || has_data(dir)) return;
  if (const auto home = noted_home(config.service_dir)) {
    refuse_home(
        fmt::format("{}: has no data, but this node has used {} before, and a new cell could grant "
                    "the same locks twice. Mount the disk, move the data here, or restore a backup "
                    "here. To begin without that data, run: rm {}{}",
                    dir, *home, config.service_dir, kHomeNote));
  }
}

void require_data(const Config& config, const char* flag) {
  if (has_data(config.data_dir)) return;
  refuse_home(fmt::format(
      "{}: has no data. Start the node without {}, or pass its data directory with --data-dir",
      config.data_dir, flag));
}

bool is_data_home_noted(const Config& config) {
  return !config.service_dir.empty() && noted_home(config.service_dir).has_value();
}

void note_data_home(const Config& config) {
  const std::string& service_dir = config.service_dir;
  std::error_code error;
  if (!std::filesystem::is_directory(service_dir, error)) return;
  if (is_same_directory(service_dir, config.data_dir)) return;
  const std::string home = std::filesystem::absolute(config.data_dir);
  if (noted_home(service_dir) == home) return;
  try {
    store::FileSystem& files = store::FileSystem::real();
    const std::string path = service_dir + kHomeNote, draft = path + ".new";
    files.remove(draft);
    const std::unique_ptr<store::File> file = files.create(draft);
    file->write(0, home + "\n");
    file->sync();
    files.rename(draft, path);
    files.sync_directory(service_dir);
  } catch (const store::StoreError& failure) {
    log_warn(
        "can't record the data directory's location: if the node starts without that disk mounted, "
        "it will bootstrap a new cell",
        {{"reason", failure.what()}});
  }
}

}  // namespace holdfast::daemon
