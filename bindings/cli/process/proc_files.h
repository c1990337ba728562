// Reads information about processes from /proc, and signals them. Everything here is
// async-signal-safe and allocates nothing, because the guard process uses it too.
#pragma once

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <span>
#include <string_view>

#include "bindings/cli/process/unique_fd.h"

namespace holdfast::cli {

struct ProcessInfo {
  pid_t pid = 0;
  pid_t parent = 0;
  pid_t group = 0;
  pid_t session = 0;
  uint64_t started = 0;  // in ticks since boot; distinguishes processes that reuse a pid
  bool running = false;  // not a zombie
  bool stopped = false;  // by a signal or a debugger
  bool forked = false;   // a copy of its parent that has not called exec, such as a subshell
  bool ignores_sigterm = false;
  std::array<char, 16> name_bytes{};

  std::string_view name() const { return name_bytes.data(); }
  bool same_process(const ProcessInfo& other) const {
    return pid == other.pid && started == other.started;
  }
  bool is_older_than(const ProcessInfo& other) const {
    if (started != other.started) return started < other.started;
    // Within one clock tick, the lower pid is older. But pids that are far apart have wrapped
    // around (at 32768 or more), and then the higher one is older.
    constexpr pid_t kFarApart = 16'384;
    return std::abs(pid - other.pid) > kFarApart ? pid > other.pid : pid < other.pid;
  }
};

// Returns false if /proc is missing, or belongs to another pid namespace and so shows other pids.
bool proc_is_usable();

// nullopt: the process is gone, or hidden from this user.
std::optional<ProcessInfo> read_process(pid_t pid);

// Sends the signal, unless the pid has been reused. Returns false if permission is denied.
bool send_signal(const ProcessInfo& process, int number);

// Whether the environment that the process started with has this entry, "NAME=value".
bool environment_has(pid_t pid, std::string_view entry);

// The children of a process's main thread, as the kernel lists them: "12 34 ". The text is
// truncated to fit `buffer`. nullopt: this kernel doesn't provide the list.
std::optional<std::string_view> read_children(pid_t pid, std::span<char> buffer);

// All pids, in ascending order.
class PidList {
 public:
  PidList();
  std::optional<pid_t> next();

 private:
  UniqueFd directory_;
  alignas(8) std::array<char, 4096> entries_{};
  size_t size_ = 0;
  size_t at_ = 0;
};

}  // namespace holdfast::cli
