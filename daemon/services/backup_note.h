// Records when a client last confirmed that it had saved a backup, as the modification time of an
// empty file in the data directory, so that it survives a restart. Only a metric depends on it.
#pragma once

#include <filesystem>
#include <fstream>
#include <optional>
#include <string>

namespace holdfast::daemon {

constexpr const char* kBackupNote = "/last-backup";

inline void note_backup(const std::string& data_dir) {
  const std::ofstream emptied(data_dir + kBackupNote);
}

inline std::optional<std::filesystem::file_time_type> noted_backup(const std::string& data_dir) {
  std::error_code error;
  const auto at = std::filesystem::last_write_time(data_dir + kBackupNote, error);
  if (error) return std::nullopt;
  return at;
}

}  // namespace holdfast::daemon
