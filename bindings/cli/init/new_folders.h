// Creates a set of directories, either all or none, without replacing anything that exists.
#pragma once

#include <signal.h>
#include <sys/types.h>

#include <filesystem>
#include <string_view>
#include <vector>

namespace holdfast::cli {

// While this object exists, signals are blocked and the umask is 0. Errors throw Failure.
class NewFolders {
 public:
  NewFolders();
  ~NewFolders();  // removes everything that it created, unless keep() was called
  NewFolders(const NewFolders&) = delete;
  NewFolders& operator=(const NewFolders&) = delete;

  // The directory must not exist. Missing parents are created too.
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
