#include "bindings/cli/run/pipe_readers.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace holdfast::cli {
namespace {

using PipeId = std::pair<dev_t, ino_t>;

std::filesystem::path descriptors_of(pid_t pid) {
  return "/proc/" + std::to_string(pid) + "/fd";
}

// A plain stat() would contact a network file system's server, and block if it is unreachable.
std::optional<PipeId> pipe_at(const std::filesystem::path& descriptor) {
  struct statx file {};
  const int result =
      statx(AT_FDCWD, descriptor.c_str(), AT_STATX_DONT_SYNC, STATX_TYPE | STATX_INO, &file);
  if (result != 0 || !S_ISFIFO(file.stx_mode)) return std::nullopt;
  return PipeId{makedev(file.stx_dev_major, file.stx_dev_minor), file.stx_ino};
}

// The mode of a descriptor's link shows whether it is open for reading (S_IRUSR) or writing.
std::set<PipeId> pipes_of(pid_t pid, mode_t access) {
  std::set<PipeId> pipes;
  std::error_code gone;  // the process is gone or another user's, so no pipes are found
  for (std::filesystem::directory_iterator entry(descriptors_of(pid), gone), end;
       !gone && entry != end; entry.increment(gone)) {
    struct stat link {};
    if (lstat(entry->path().c_str(), &link) != 0 || (link.st_mode & access) == 0) continue;
    if (const auto pipe = pipe_at(entry->path())) pipes.insert(*pipe);
  }
  return pipes;
}

}  // namespace

bool contains(const std::vector<ProcessInfo>& processes, const ProcessInfo& process) {
  return std::ranges::any_of(processes,
                             [&](const auto& each) { return each.same_process(process); });
}

std::vector<ProcessInfo> find_opaque(const std::vector<ProcessInfo>& members) {
  std::vector<ProcessInfo> opaque;
  for (const ProcessInfo& process : members) {
    // Test access to /proc/PID/exe. It needs the same permission as the links in /proc/PID/fd, and
    // unlike those, it can't disappear because the process closes a descriptor.
    std::error_code error;
    const bool is_denied =
        std::filesystem::read_symlink(descriptors_of(process.pid) / "../exe", error).empty() &&
        error == std::errc::permission_denied;
    if (is_denied || std::ranges::count(opaque, process.parent, &ProcessInfo::pid) > 0) {
      opaque.push_back(process);
    }
  }
  return opaque;
}

std::vector<ProcessInfo> find_fed(const std::vector<ProcessInfo>& readers,
                                  const std::vector<ProcessInfo>& members,
                                  const std::vector<ProcessInfo>& opaque) {
  if (readers.empty() || !opaque.empty()) return readers;
  std::set<PipeId> written;
  for (const ProcessInfo& member : members) written.merge(pipes_of(member.pid, S_IWUSR));
  std::vector<ProcessInfo> fed;
  for (const ProcessInfo& reader : readers) {
    const auto input = pipe_at(descriptors_of(reader.pid) / "0");
    const bool is_helper = std::ranges::count(fed, reader.parent, &ProcessInfo::pid) > 0;
    if (is_helper || (input && written.contains(*input))) fed.push_back(reader);
  }
  return fed;
}

std::vector<ProcessInfo> PipeReaders::find(const std::vector<ProcessInfo>& members,
                                           Daemons daemons) {
  std::erase_if(known_, [&](const ProcessInfo& each) { return !contains(members, each); });
  std::set<PipeId> endless = pipes_of(getpid(), S_IRUSR | S_IWUSR);
  std::vector<ProcessInfo> readers, others;
  for (const ProcessInfo& process : members) {
    const auto input = pipe_at(descriptors_of(process.pid) / "0");
    const bool is_near = process.session == getsid(0);
    if (is_near && input && !endless.contains(*input) && !contains(known_, process)) {
      known_.push_back(process);
    }
    const bool is_helper = tree_.is_within(Reach::attached, process) &&
                           std::ranges::count(readers, process.parent, &ProcessInfo::pid) > 0;
    if (is_helper || contains(known_, process)) {
      readers.push_back(process);
    } else {
      endless.merge(pipes_of(process.pid, S_IWUSR));
      others.push_back(process);
    }
  }
  if (daemons == Daemons::covered) return readers;
  // A daemon keeps its inherited pipes open. The readers of those pipes would never see EOF, so
  // don't wait for them.
  for (const ProcessInfo& other : others) {
    if (tree_.is_within(Reach::attached, other)) continue;
    const std::set<PipeId> kept = pipes_of(other.pid, S_IWUSR);
    const auto waits_for_daemon = [&](const ProcessInfo& reader) {
      const auto input = pipe_at(descriptors_of(reader.pid) / "0");
      return input && kept.contains(*input);
    };
    std::erase_if(readers, waits_for_daemon);
    std::erase_if(known_, waits_for_daemon);
  }
  return readers;
}

}  // namespace holdfast::cli
