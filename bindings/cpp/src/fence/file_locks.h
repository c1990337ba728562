// FileLocks: tracks the descriptors that this process uses for flock(), to close them after a fork.
//
// A flock() lock is shared by all copies of its descriptor. A child with a copy could unlock the
// file for its parent, or keep it locked after the parent was killed. So a child closes its copies
// during the fork. Callers hold a group number instead of descriptors. In the child the group is
// empty, so closing it can't close one of the child's own files.
#pragma once

#include <pthread.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <map>
#include <mutex>

namespace holdfast::client {

class FileLocks {
 public:
  static int new_group() {
    const std::lock_guard guard(mutex_);
    last_group_ = last_group_ == INT_MAX ? 0 : last_group_ + 1;
    return last_group_;
  }

  // Calls `open`, which returns a descriptor, or -1 with errno set, and adds the descriptor to the
  // group. No fork can happen between the two steps.
  template <class Open>
  static int open_in(int group, Open open) {
    int fd = -1, error = 0;
    {
      const std::lock_guard guard(mutex_);
      fd = open();
      error = errno;
      if (fd >= 0) groups().emplace(fd, group);
    }
    errno = error;
    return fd;
  }

  // Unlocks and closes one descriptor of the group, or all of them.
  static void close_in(int group, int only = -1) {
    const std::lock_guard guard(mutex_);
    std::erase_if(groups(), [&](const auto& entry) {
      const auto [fd, its_group] = entry;
      if (its_group != group || (only >= 0 && fd != only)) return false;
      // Unlock explicitly, because a newly forked child may not have closed its copy yet.
      flock(fd, LOCK_UN);
      close(fd);
      return true;
    });
  }

 private:
  // Maps descriptors to groups. Never destroyed, since a file may be unlocked after main() returns.
  static std::map<int, int>& groups() {
    static auto* const table = new std::map<int, int>;
    return *table;
  }
  static void drop_in_child() {
    for (const auto& entry : groups()) close(entry.first);
    groups().clear();
    mutex_.unlock();
  }

  static inline std::mutex mutex_;
  static inline int last_group_ = 0;
  [[gnu::used]] static inline const int kWatchesForks =
      pthread_atfork([] { mutex_.lock(); }, [] { mutex_.unlock(); }, drop_in_child);
};

}  // namespace holdfast::client
