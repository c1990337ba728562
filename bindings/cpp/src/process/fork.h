// Support for fork(): the child abandons all library state that it inherited.
//
// The child has only the forking thread. Other threads may have held any mutex, and may have been
// in the middle of changing any container. So the child neither uses nor destroys the parent's
// state. It closes the parent's descriptors at once: an open socket would hide the parent's death
// from the cell.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "bindings/cpp/src/process/sanitizer.h"

namespace holdfast::client {

// A counter that increases in the child at each fork(). An object that was created under a
// different count belongs to an ancestor process.
uint64_t fork_count();

// Like std::make_shared, but a forked child never destroys the object.
template <class T, class... Args>
std::shared_ptr<T> make_process_bound(Args&&... args) {
  return {new T(std::forward<Args>(args)...), [forks = fork_count()](T* object) {
            if (forks == fork_count()) delete object;
          }};
}

// A global that each process, including a forked child, creates on first use. It is never
// destroyed, because threads may outlive static objects. A local static wouldn't work, because a
// fork may copy its initialization guard while that is locked.
template <class T>
class PerProcess {
 public:
  template <class Make>
  T& get(Make make) {
    Made* known = made_;
    HF_TELL_SANITIZER(__tsan_acquire, &made_);
    if (known != nullptr && known->forks == fork_count()) return known->value;
    std::unique_ptr<Made> fresh(new Made{fork_count(), make()});
    HF_TELL_SANITIZER(__tsan_release, &made_);
    if (made_.compare_exchange_strong(known, fresh.get())) known = fresh.release();
    HF_TELL_SANITIZER(__tsan_acquire, &made_);
    return known->value;
  }

 private:
  struct Made {
    uint64_t forks;
    T value;
  };
  std::atomic<Made*> made_{nullptr};
};

// Blocks fork() while the returned lock is held. OpenSSL has internal locks, and a child that
// inherited one in the locked state could never connect.
std::unique_lock<std::mutex> without_fork();

// While this object exists, a forked child closes these descriptors. Our sockets are always closed.
class ClosedInChild {
 public:
  explicit ClosedInChild(std::vector<int> descriptors);
  ~ClosedInChild();
  ClosedInChild(const ClosedInChild&) = delete;
  ClosedInChild& operator=(const ClosedInChild&) = delete;

 private:
  std::vector<int> descriptors_;
};

}  // namespace holdfast::client
