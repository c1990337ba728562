// A small process that lockctl forks for one duty, and a socket between the two.
#pragma once

#include <sys/types.h>

#include <functional>
#include <string_view>

#include "bindings/cli/process/unique_fd.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {

inline constexpr std::string_view kGuardName = "holdfast-guard";
inline constexpr std::string_view kWatchGuardName = "holdfast-watch";

// In place of a process group: a new session, or a new group in lockctl's session.
inline constexpr pid_t kOwnSession = -1;
inline constexpr pid_t kOwnGroup = 0;

class HelperProcess {
 public:
  // Runs `duty` in a child that has this name, every signal blocked, and no descriptor but the
  // socket. The child is in the process group `group` by the time this returns. lockctl may have
  // threads, so `duty` calls only what is async-signal-safe. Failure: no process to be had.
  HelperProcess(const Inherited& inherited, std::string_view name, pid_t group,
                const std::function<void(int socket)>& duty);
  // Kills and reaps it: in a container without an init process nobody else would reap it.
  ~HelperProcess();
  HelperProcess(const HelperProcess&) = delete;
  HelperProcess& operator=(const HelperProcess&) = delete;

  pid_t pid() const { return pid_; }
  int fd() const { return socket_.get(); }
  // Makes its socket readable. Never blocks.
  void wake() const;

 private:
  void end() const;

  UniqueFd socket_;
  pid_t pid_ = -1;
};

// Makes the other end of such a socket readable. Never blocks.
void send_byte(int socket);
// Reads all that has come on such a socket. True: the process at the other end is gone.
bool other_end_is_gone(int socket);

// Gives a forked lockctl its own name, so that `killall lockctl` and `pkill -f lockctl` leave it to
// its duty, and `ps` shows what it is. `name` is a string literal of at most 15 bytes.
void rename_process(const Inherited& inherited, std::string_view name);

}  // namespace holdfast::cli
