// What fork() does to the library: the child drops everything that it inherited.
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

// How often this process is the child of a fork() since the library was loaded. An object that was
// made under another count belongs to the parent.
uint64_t fork_count();

// As std::make_shared, but a child process never destroys the object.
template <class T, class... Args>
std::shared_ptr<T> make_process_bound(Args&&... args) {
  return {new T(std::forward<Args>(args)...), [forks = fork_count()](T* object) {
            if (forks == fork_count()) delete object;
          }};
}

// A global that each process makes for itself at the first use. It is never destroyed: threads may
// outlive all static objects. A local static would not do, since a fork may copy its locked guard.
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

// A fork waits while this is held. OpenSSL has locks of its own, and a child that inherits one that
// is taken could never make a connection.
std::unique_lock<std::mutex> without_fork();

// While this lives, a child closes these descriptors. The library's sockets need no such object.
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
