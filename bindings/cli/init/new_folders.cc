#include "bindings/cli/init/new_folders.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

#include "bindings/cli/backup/scratch.h"
#include "bindings/cli/process/unique_fd.h"

namespace holdfast::cli {

NewFolders::NewFolders() : umask_before_(umask(0)) {
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, &signals_before_);
}

NewFolders::~NewFolders() {
  if (!is_kept_) {
    std::error_code ignored;
    for (const auto& folder : folders_) std::filesystem::remove_all(folder, ignored);
    // Remove parents only if they are empty, because another program may have put files there.
    for (const auto& parent : parents_) rmdir(parent.c_str());
  }
  umask(umask_before_);
  pthread_sigmask(SIG_SETMASK, &signals_before_, nullptr);
}

void NewFolders::add(const std::filesystem::path& folder, mode_t mode) {
  std::filesystem::path parent;
  for (const auto& part : folder.parent_path()) {
    parent /= part;
    if (mkdir(parent.c_str(), 0755) == 0) {
      parents_.insert(parents_.begin(), parent);
    } else if (errno != EEXIST) {
      fail_on_file(parent, "can't create it");
    }
  }
  if (mkdir(folder.c_str(), mode) != 0) fail_on_file(folder, "can't create it");
  folders_.push_back(folder);
}

void write_new_file(const std::filesystem::path& path, std::string_view text, mode_t mode) {
  const UniqueFd file(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
  if (file.get() < 0) fail_on_file(path, "can't create it");
  while (!text.empty()) {
    const ssize_t written = write(file.get(), text.data(), text.size());
    if (written < 0) fail_on_file(path, "can't write it");
    text.remove_prefix(static_cast<size_t>(written));
  }
  if (fsync(file.get()) != 0) fail_on_file(path, "can't sync it");
}

}  // namespace holdfast::cli
