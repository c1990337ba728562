// Anchors: idle children of the guard, one in each process group of a paused tree.
//
// When a process group with stopped members is orphaned, the kernel sends it SIGHUP and SIGCONT.
// lockctl's death would orphan the job's groups, and so let the job run without its lock. An anchor
// prevents this, because its parent, the guard, is in the same session and survives.
//
// This class runs only in the guard process, so it must be async-signal-safe.
#pragma once

#include <sys/types.h>

#include <array>
#include <cstddef>

namespace holdfast::cli {

class Anchors {
 public:
  Anchors() = default;
  ~Anchors() { remove_all(); }
  Anchors(const Anchors&) = delete;
  Anchors& operator=(const Anchors&) = delete;

  // Does nothing if the group already has an anchor, or belongs to another session.
  void add(pid_t group);
  // Forgets the anchors that were killed with their groups.
  void reap();
  void remove_all();

 private:
  static constexpr size_t kMaxGroups = 64;
  struct Anchor {
    pid_t group = 0;
    pid_t pid = 0;  // 0: it has exited
  };
  std::array<Anchor, kMaxGroups> anchors_{};
  size_t count_ = 0;
};

}  // namespace holdfast::cli
