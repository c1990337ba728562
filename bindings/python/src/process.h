// Objects of the extension that the cell's thread shares. A forked child must neither use nor
// destroy them: that thread may have held their mutex at the moment of the fork.
#pragma once

#include <cstdint>
#include <memory>
#include <utility>

namespace holdfast::python {

// Grows in the child of each fork, before any Python code runs there.
uint64_t count_forks();

class ProcessBound {
 public:
  ProcessBound();
  bool is_foreign() const;     // this process is a fork of the one that made it
  void check_process() const;  // throws `forked`

 private:
  uint64_t forks_;
};

template <class T, class... Args>
std::shared_ptr<T> make_bound(Args&&... args) {
  return {new T(std::forward<Args>(args)...), [](T* object) {
            if (!object->is_foreign()) delete object;
          }};
}

}  // namespace holdfast::python
