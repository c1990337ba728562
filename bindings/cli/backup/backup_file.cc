#include "bindings/cli/backup/backup_file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "bindings/cli/exit_codes.h"
#include "lockcore/store/space_reserve.h"
#include "rpc/manual.h"

namespace holdfast::cli {
namespace {

constexpr int kMaxLinksFollowed = 40;  // the kernel's limit

bool is_open_as(int fd, const std::string& path) {
  struct stat opened {};
  struct stat named {};
  return fstat(fd, &opened) == 0 && stat(path.c_str(), &named) == 0 &&
         opened.st_dev == named.st_dev && opened.st_ino == named.st_ino;
}

uint64_t bytes_freed_with(const std::string& path) {
  struct stat file {};
  const bool is_only_name = stat(path.c_str(), &file) == 0 && file.st_nlink == 1;
  return is_only_name ? static_cast<uint64_t>(file.st_blocks) * 512 : 0;
}

// Resolves symbolic links. The resulting file need not exist. Returns nullopt for a pipe, a device
// or an open descriptor such as /dev/fd/3, none of which can be replaced.
std::optional<std::string> file_behind(const std::string& given) {
  namespace fs = std::filesystem;
  fs::path path = given;
  std::error_code error;
  for (int i = 0; i < kMaxLinksFollowed && fs::is_symlink(path, error); ++i) {
    const fs::path parent = fs::canonical(fs::absolute(path).parent_path(), error);
    if (parent.native().starts_with("/proc/")) return std::nullopt;
    path = parent / fs::read_symlink(path, error);
  }
  const fs::file_status status = fs::symlink_status(path, error);
  if (fs::exists(status) && !fs::is_regular_file(status)) return std::nullopt;
  return path;
}

}  // namespace

BackupFile::BackupFile(const std::string& path) : path_(path) {
  const std::optional<std::string> file = path == "-" ? std::nullopt : file_behind(path);
  if (file) {
    open_draft(path_ = *file);
    return;
  }
  open_stream();
  open_draft(scratch_.emplace().dir() + "/backup");
}

void BackupFile::open_stream() {
  is_standard_output_ = path_ == "-" || is_open_as(STDOUT_FILENO, path_);
  stream_ = UniqueFd(is_standard_output_
                         ? fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0)
                         : open(path_.c_str(), O_WRONLY | O_TRUNC | O_NOCTTY | O_CLOEXEC));
  if (stream_.get() < 0) fail_on_file(path_, "can't open it");
  if (isatty(stream_.get())) {
    throw UsageError("can't write a backup to a terminal: redirect stdout, or specify a file");
  }
}

// Each concurrent save locks its own draft. A draft left behind by a killed save is reused.
void BackupFile::open_draft(const std::string& stem) {
  for (int n = 1;; ++n) {
    const std::string draft = stem + (n == 1 ? "" : "." + std::to_string(n)) + ".part";
    fd_ = UniqueFd(open(draft.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
    if (fd_.get() < 0) fail_on_file(draft, "can't create it");
    if (flock(fd_.get(), LOCK_EX | LOCK_NB) != 0) {
      if (errno != EWOULDBLOCK) fail_on_file(draft, "can't lock it");
      continue;
    }
    // Another save may have renamed this file to its finished backup between open() and flock().
    if (!is_open_as(fd_.get(), draft)) continue;
    draft_ = draft;
    return;
  }
}

BackupFile::~BackupFile() {
  if (!draft_.empty()) unlink(draft_.c_str());
}

void BackupFile::require_room(uint64_t size) const {
  const store::Room room = store::FileSystem::real().room(draft_);
  const uint64_t replaced = bytes_freed_with(path_);
  // The backup being replaced is deleted only after the new one is complete. While both exist, the
  // disk may be low on space, but must not be nearly full.
  const uint64_t needed = size + std::max(store::low_mark(room.size, size, true),
                                          replaced + 2 * store::reserve_bytes(room.size));
  const uint64_t there = room.free + bytes_freed_with(draft_) + replaced;
  if (room.size == 0 || there >= needed) return;
  throw Failure(kExitLimit, "resourceExhausted",
                path_ +
                    ": not saved: the backup would leave this disk low on space. Delete "
                    "older backups, or use a larger disk; see " +
                    rpc::manual_page("disks.md"));
}

void BackupFile::write(uint64_t offset, std::string bytes) {
  // Bytes 18 and 19 of an SQLite database select WAL mode, which a node's state.db uses. Turn it
  // off, or reading the backup would require a writable directory.
  if (offset == 0 && bytes.size() > 19) bytes[18] = bytes[19] = 1;
  for (size_t done = 0; done < bytes.size();) {
    const ssize_t n = pwrite(fd_.get(), bytes.data() + done, bytes.size() - done,
                             static_cast<off_t>(offset + done));
    if (n < 0) fail_on_file(draft_, "can't write it");
    done += static_cast<size_t>(n);
  }
}

store::BackupInfo BackupFile::finish(uint64_t size) {
  if (ftruncate(fd_.get(), static_cast<off_t>(size)) != 0 || fsync(fd_.get()) != 0) {
    fail_on_file(draft_, "can't sync it");
  }
  store::BackupInfo info = store::inspect_backup(draft_);
  if (stream_.get() >= 0) {
    scratch_.reset();  // remove it first, because SIGPIPE may kill this process during the copy
    copy_stream(fd_.get(), std::exchange(draft_, ""), stream_.get(), path_);
    // EINVAL: a pipe or a device, which has nothing to sync.
    if (fsync(stream_.get()) != 0 && errno != EINVAL) fail_on_file(path_, "can't sync it");
    return info;
  }
  if (rename(draft_.c_str(), path_.c_str()) != 0) fail_on_file(path_, "can't create it");
  draft_.clear();
  const std::string dir = path_.substr(0, path_.find_last_of('/') + 1) + ".";
  const UniqueFd directory(open(dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (directory.get() < 0 || fsync(directory.get()) != 0) fail_on_file(dir, "can't sync it");
  return info;
}

}  // namespace holdfast::cli
