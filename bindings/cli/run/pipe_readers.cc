#include "bindings/cli/run/pipe_readers.h"

#include <sys/stat.h>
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

std::optional<PipeId> pipe_at(const std::filesystem::path& descriptor) {
  struct stat file {};
  if (stat(descriptor.c_str(), &file) != 0 || !S_ISFIFO(file.st_mode)) return std::nullopt;
  return PipeId{file.st_dev, file.st_ino};
}

// The permissions of a descriptor's link say whether it is open to read (S_IRUSR) or to write.
std::set<PipeId> pipes_of(pid_t pid, mode_t access) {
  std::set<PipeId> pipes;
  std::error_code gone;  // or another user's: then none of its pipes is known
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

std::vector<ProcessInfo> PipeReaders::find(std::vector<ProcessInfo> members, pid_t group) {
  std::ranges::sort(members, &ProcessInfo::is_older_than);
  std::erase_if(known_, [&](const ProcessInfo& each) { return !contains(members, each); });
  std::set<PipeId> endless = pipes_of(getpid(), S_IRUSR | S_IWUSR);
  std::vector<ProcessInfo> readers, others;
  for (const ProcessInfo& process : members) {
    const auto input = pipe_at(descriptors_of(process.pid) / "0");
    const bool is_near = process.session == getsid(0);
    if (is_near && input && !endless.contains(*input) && !contains(known_, process)) {
      known_.push_back(process);
    }
    const bool is_helper =
        is_near && std::ranges::count(readers, process.parent, &ProcessInfo::pid) > 0;
    if (is_helper || contains(known_, process)) {
      readers.push_back(process);
    } else {
      endless.merge(pipes_of(process.pid, S_IWUSR));
      others.push_back(process);
    }
  }
  // A daemon goes on, and keeps the pipes that it has inherited.
  for (const ProcessInfo& other : others) {
    if (other.group == group) continue;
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
