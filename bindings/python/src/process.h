// ProcessBound: the base of the objects that are shared with the cell's thread. A forked child must
// neither use nor destroy them, because that thread may have held their mutex during the fork.
#pragma once

#include <cstdint>
#include <memory>
#include <utility>

namespace holdfast::python {

// A counter that increases in the child of each fork, before any Python code runs there.
uint64_t count_forks();

class ProcessBound {
 public:
  ProcessBound();
  bool is_foreign() const;     // whether an ancestor process created this object
  void check_process() const;  // throws `forked` if is_foreign()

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
