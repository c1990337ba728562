// A small process that lockctl forks for one task, and a socket that connects the two.
#pragma once

#include <sys/types.h>

#include <functional>
#include <string_view>

#include "bindings/cli/process/unique_fd.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

inline constexpr std::string_view kGuardName = "holdfast-guard";
inline constexpr std::string_view kWatchGuardName = "holdfast-watch";

// Special values for `group`: start a new session, or a new process group in lockctl's session.
inline constexpr pid_t kOwnSession = -1;
inline constexpr pid_t kOwnGroup = 0;

class HelperProcess {
 public:
  // Runs `duty` in a child that has this name, every signal blocked, and no descriptor except the
  // socket. The child is in the process group `group` when this returns. lockctl may have threads,
  // so `duty` must be async-signal-safe. Throws Failure if the process can't be started.
  HelperProcess(const Inherited& inherited, std::string_view name, pid_t group,
                const std::function<void(int socket)>& duty);
  // Kills and reaps the child. In a container without an init process, nothing else would reap it.
  ~HelperProcess();
  HelperProcess(const HelperProcess&) = delete;
  HelperProcess& operator=(const HelperProcess&) = delete;

  pid_t pid() const { return pid_; }
  int fd() const { return socket_.get(); }
  // Makes the child's socket readable. Never blocks.
  void wake() const;

 private:
  void end() const;

  UniqueFd socket_;
  pid_t pid_ = -1;
};

// Makes the other end of a helper's socket readable. Never blocks.
void send_byte(int socket);
// Drains a helper's socket. Returns true if the process at the other end has exited.
bool other_end_is_gone(int socket);

// Renames a forked lockctl, so that `killall lockctl` and `pkill -f lockctl` don't match it, and
// `ps` shows what it is. `name` must be a string literal of at most 15 bytes.
void rename_process(const Inherited& inherited, std::string_view name);

}  // namespace holdfast::cli
