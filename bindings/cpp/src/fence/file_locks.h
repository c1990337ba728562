// The descriptors through which this process locks files, kept so that no forked child has them.
//
// A lock by flock() belongs to all copies of its descriptor. A child with a copy could unlock the
// file for its parent, and would keep it locked after the parent was killed. So a child closes its
// copies at the moment of the fork. Callers hold the number of a group and not the descriptors: in
// the child the group is empty, and its end closes none of the child's own files.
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

  // Calls `open`, which returns a descriptor, or -1 and sets errno. No fork comes between that call
  // and the entry in the group.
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
      // A child that was forked a moment ago may not have closed its copy yet.
      flock(fd, LOCK_UN);
      close(fd);
      return true;
    });
  }

 private:
  // Descriptor -> group. Never destroyed: an admission may end after main() has returned.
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
