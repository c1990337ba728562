// Folders that are made together or not at all, and that replace nothing.
#pragma once

#include <signal.h>
#include <sys/types.h>

#include <filesystem>
#include <string_view>
#include <vector>

namespace holdfast::cli {

// While it lives, signals wait and the umask doesn't apply. Errors are Failures.
class NewFolders {
 public:
  NewFolders();
  ~NewFolders();  // removes all that it made, unless keep() was called
  NewFolders(const NewFolders&) = delete;
  NewFolders& operator=(const NewFolders&) = delete;

  // The folder must not exist. Its missing parents are made too.
  void add(const std::filesystem::path& folder, mode_t mode);
  void keep() { is_kept_ = true; }

 private:
  std::vector<std::filesystem::path> parents_;  // the deepest first
  std::vector<std::filesystem::path> folders_;
  bool is_kept_ = false;
  mode_t umask_before_;
  sigset_t signals_before_{};
};

void write_new_file(const std::filesystem::path& path, std::string_view text, mode_t mode);

}  // namespace holdfast::cli
