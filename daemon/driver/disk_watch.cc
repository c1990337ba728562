#include "daemon/driver/disk_watch.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <map>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

#include "rpc/loop/boottime.h"

namespace holdfast::daemon {
namespace {

constexpr auto kLookInterval = std::chrono::milliseconds(200);

// Identifies the file at a path. Timestamps are deliberately not queried: since Linux 6.13, reading
// them makes the file's next fdatasync write one more block.
struct FileIdentity {
  uint64_t device = 0;
  uint64_t inode = 0;  // 0: the file doesn't exist
  bool operator==(const FileIdentity&) const = default;
};

// Returns nullopt if statx() fails for a reason other than a missing file.
std::optional<FileIdentity> identity_of(const std::string& path) {
  struct statx found {};
  if (::statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC, STATX_INO, &found) != 0) {
    const bool is_gone = errno == ENOENT || errno == ENOTDIR;
    return is_gone ? std::optional(FileIdentity{}) : std::nullopt;
  }
  return FileIdentity{uint64_t{found.stx_dev_major} << 32 | found.stx_dev_minor, found.stx_ino};
}

// Whether the directory's lock file is the one that this process has locked. This doesn't rely on
// inode numbers, which can change spontaneously on some network file systems.
bool holds_directory(const std::string& dir) {
  const int file = ::open((dir + "/lock").c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return false;
  const bool is_locked = ::flock(file, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
  char pid[32] = {};
  const bool is_ours =
      is_locked && ::pread(file, pid, sizeof pid - 1, 0) > 0 && std::atol(pid) == ::getpid();
  ::close(file);
  return is_ours;
}

// Rewrites the first byte of the lock file, which needs no space and changes nothing. Returns errno
// if the disk is at fault, and otherwise 0, even if the process is out of file descriptors.
int write_for_test(const std::string& dir) {
  errno = 0;
  const int file = ::open((dir + "/lock").c_str(), O_RDWR | O_CLOEXEC);
  char first = 0;
  const bool is_written = file >= 0 && ::pread(file, &first, 1, 0) == 1 &&
                          ::pwrite(file, &first, 1, 0) == 1 && ::fdatasync(file) == 0;
  const int error = is_written ? 0 : errno;
  if (file >= 0) ::close(file);
  return file >= 0 || error == EIO || error == EROFS ? error : 0;
}

}  // namespace

struct DiskWatch::Impl {
  Impl(std::string directory, const std::string& state_file,
       std::shared_ptr<store::SpaceReserve> reserve, std::function<void(std::string)> call)
      : dir(std::move(directory)), space(std::move(reserve)), on_replaced(std::move(call)) {
    for (const char* name : {"", "/lock", "/log.db", "/log.db-wal", "/log.db-mark"}) {
      remember(dir + name);
    }
    remember(state = dir + "/" + state_file);
    thread = std::thread([this] { serve(); });
  }

  ~Impl() {
    {
      const std::lock_guard lock(mutex);
      closed = true;
    }
    woken.notify_one();
    thread.join();
  }

  void use(const std::string& state_file) {
    const std::lock_guard lock(mutex);
    next_state = dir + "/" + state_file;
  }

  // The thread's main loop. It does no I/O under the mutex, which the event loop also takes.
  void serve() {
    while (!sleep()) {
      const std::string wrong = find_replaced();
      if (!wrong.empty() && !follow_state()) return on_replaced(wrong);
      space->look();
      probe_if_asked();
    }
  }

  void probe_if_asked() {
    std::unique_lock lock(mutex);
    if (!probe.since) return;
    lock.unlock();
    const base::Instant began = rpc::boottime_now();
    const int error = write_for_test(dir);
    lock.lock();
    probe = {std::nullopt, error, rpc::boottime_now() - began, probe.took};
  }

  // Returns true if the thread should exit.
  bool sleep() {
    follow_state();
    std::unique_lock lock(mutex);
    return woken.wait_for(lock, kLookInterval, [this] { return closed; });
  }

  // Starts monitoring the state file that was passed to use(). Returns true if there was a new one,
  // in which case the old file may have been deleted on purpose.
  bool follow_state() {
    std::string next;
    {
      const std::lock_guard lock(mutex);
      next.swap(next_state);
    }
    if (next.empty()) return false;
    files.erase(state);
    remember(state = std::move(next));
    return true;
  }

  void remember(const std::string& path) {
    const std::optional<FileIdentity> found = identity_of(path);
    if (found && found->inode != 0) files[path] = *found;
  }

  std::string find_replaced() {
    const std::string lock = dir + "/lock";
    for (const auto& [path, known] : files) {
      const std::optional<FileIdentity> now = identity_of(path);
      if (!now || *now == known) continue;
      if (now->inode == 0) return path + " was removed";
      if (identity_of(lock) == files[lock] || !holds_directory(dir)) return path + " was replaced";
      files.clear();  // inode numbers aren't stable on this file system
      return "";
    }
    return "";
  }

  const std::string dir;
  const std::shared_ptr<store::SpaceReserve> space;
  const std::function<void(std::string)> on_replaced;
  // Accessed only by the monitoring thread, once it has started.
  std::map<std::string, FileIdentity> files;
  std::string state;  // the path of the current state file
  std::mutex mutex;
  std::condition_variable woken;
  // Guarded by the mutex.
  std::string next_state;
  Probe probe;
  bool closed = false;
  std::thread thread;
};

DiskWatch::DiskWatch(std::string dir, const std::string& state_file,
                     std::shared_ptr<store::SpaceReserve> space,
                     std::function<void(std::string)> on_replaced)
    : impl_(std::make_unique<Impl>(std::move(dir), state_file, std::move(space),
                                   std::move(on_replaced))) {}

DiskWatch::~DiskWatch() = default;

void DiskWatch::use(const std::string& state_file) {
  impl_->use(state_file);
}

void DiskWatch::probe(base::Instant now) {
  const std::lock_guard lock(impl_->mutex);
  if (!impl_->probe.since) impl_->probe.since = now;
}

DiskWatch::Probe DiskWatch::last_probe() const {
  const std::lock_guard lock(impl_->mutex);
  return impl_->probe;
}

}  // namespace holdfast::daemon
