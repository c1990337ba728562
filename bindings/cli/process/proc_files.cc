#include "bindings/cli/process/proc_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>

#include "bindings/cli/process/pidfd.h"

namespace holdfast::cli {
namespace {

constexpr uint64_t kForkedWithoutExec = 0x40;  // the kernel's PF_FORKNOEXEC

// A path under /proc, built without allocating.
class Path {
 public:
  explicit Path(pid_t pid) { add("/proc/").add(pid); }
  Path& add(std::string_view part) {
    size_ += part.copy(&text_[size_], text_.size() - 1 - size_);
    return *this;
  }
  Path& add(pid_t pid) {
    size_ = static_cast<size_t>(std::to_chars(&text_[size_], &text_.back(), pid).ptr - &text_[0]);
    return *this;
  }
  UniqueFd open() const { return UniqueFd(::open(text_.data(), O_RDONLY | O_CLOEXEC)); }

 private:
  std::array<char, 64> text_{};
  size_t size_ = 0;
};

// Empty at the end of the file, and after an error.
std::string_view read_some(const UniqueFd& file, std::span<char> buffer) {
  const ssize_t got = read(file.get(), buffer.data(), buffer.size());
  return {buffer.data(), got > 0 ? static_cast<size_t>(got) : 0};
}

// 0 if the text doesn't begin with a number.
template <class Number>
Number number_in(std::string_view text) {
  Number number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

}  // namespace

bool proc_is_usable() {
  std::array<char, 16> target{};
  const ssize_t size = readlink("/proc/self", target.data(), target.size());
  return size > 0 && number_in<pid_t>({target.data(), static_cast<size_t>(size)}) == getpid();
}

std::optional<ProcessInfo> read_process(pid_t pid) {
  std::array<char, 1024> buffer{};
  // The format is "pid (name) state parent group session ...". The name may contain any character.
  std::string_view text = read_some(Path(pid).add("/stat").open(), buffer);
  const size_t open = text.find('(');
  const size_t close = text.rfind(") ");
  if (open == std::string_view::npos || close == std::string_view::npos) return std::nullopt;
  ProcessInfo info;
  text.substr(open + 1, close - open - 1).copy(info.name_bytes.data(), info.name_bytes.size() - 1);
  text.remove_prefix(close + 2);

  std::array<std::string_view, 34> fields;  // numbered as in proc(5)
  for (size_t i = 3; i < fields.size(); ++i) {
    fields[i] = text.substr(0, text.find(' '));
    text.remove_prefix(std::min(text.size(), fields[i].size() + 1));
  }
  info.pid = pid;
  info.parent = number_in<pid_t>(fields[4]);
  info.group = number_in<pid_t>(fields[5]);
  info.session = number_in<pid_t>(fields[6]);
  info.forked = (number_in<uint64_t>(fields[9]) & kForkedWithoutExec) != 0;
  // A process whose main thread has exited looks like a zombie while its other threads still run.
  info.running = (fields[3] != "Z" && fields[3] != "X") || number_in<int>(fields[20]) > 1;
  info.stopped = fields[3] == "T" || fields[3] == "t";
  info.started = number_in<uint64_t>(fields[22]);
  info.ignores_sigterm = (number_in<uint64_t>(fields[33]) >> (SIGTERM - 1) & 1) != 0;
  return info;
}

// Signals through a pidfd, which can't hit another process even if the pid is reused just after the
// check. kill() is the fallback for old kernels, and for containers that forbid pidfds.
bool send_signal(const ProcessInfo& process, int number) {
  const UniqueFd handle(open_pidfd(process.pid));
  const auto now = read_process(process.pid);
  if (!now || !now->same_process(process)) return true;
  const int result =
      handle.get() >= 0 ? signal_pidfd(handle.get(), number) : kill(process.pid, number);
  return result == 0 || errno != EPERM;
}

bool environment_has(pid_t pid, std::string_view entry) {
  const UniqueFd file = Path(pid).add("/environ").open();
  std::array<char, 4096> buffer{};
  size_t matched = 0;  // bytes matched in the current entry; npos: it doesn't match
  for (auto part = read_some(file, buffer); !part.empty(); part = read_some(file, buffer)) {
    for (const char byte : part) {
      if (byte == '\0' && matched == entry.size()) return true;
      if (byte == '\0') {
        matched = 0;
      } else if (matched < entry.size() && byte == entry[matched]) {
        ++matched;
      } else {
        matched = std::string_view::npos;
      }
    }
  }
  return false;
}

std::optional<std::string_view> read_children(pid_t pid, std::span<char> buffer) {
  const UniqueFd file = Path(pid).add("/task/").add(pid).add("/children").open();
  if (file.get() < 0) return std::nullopt;
  return read_some(file, buffer);
}

PidList::PidList() : directory_(open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC)) {}

std::optional<pid_t> PidList::next() {
  for (;;) {
    if (at_ == size_) {
      // readdir() can't be used, because opendir() allocates.
      const ssize_t got = getdents64(directory_.get(), entries_.data(), entries_.size());
      if (got <= 0) return std::nullopt;
      size_ = static_cast<size_t>(got);
      at_ = 0;
    }
    const auto* entry = reinterpret_cast<const dirent64*>(&entries_[at_]);
    at_ += entry->d_reclen;
    if (const auto pid = number_in<pid_t>(entry->d_name); pid > 0) return pid;
  }
}

}  // namespace holdfast::cli
