// Pending: an answer that the cell's thread will give. Every call of the extension returns one, and
// the package chooses how to wait for it: a thread sleeps, an event loop listens to a Bell.
//
// wait.h has the two rules that make this safe.
#pragma once

#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "bindings/python/src/process.h"
#include "bindings/python/src/values.h"
#include "bindings/python/src/wait.h"

namespace holdfast::python {

// A descriptor that is readable while answers have come for an event loop.
class Bell : public ProcessBound {
 public:
  Bell();  // resource_exhausted
  ~Bell();
  Bell(const Bell&) = delete;
  Bell& operator=(const Bell&) = delete;

  int fd() const { return fd_; }
  void ring(uint64_t key);       // from any thread
  std::vector<uint64_t> take();  // the keys that were rung since the last call

 private:
  const int fd_;
  std::mutex mutex_;
  std::vector<uint64_t> keys_;
};

// The value of an answer. It holds no Python object, so the cell's thread may make and free it.
class Result {
 public:
  virtual ~Result() = default;
  virtual pybind11::object for_python() const = 0;  // with the GIL held
};

using ResultPtr = std::shared_ptr<const Result>;

template <class T>
ResultPtr result_of(T value) {
  struct Holding final : Result {
    explicit Holding(T&& own) : held(std::move(own)) {}
    pybind11::object for_python() const override { return to_python(held); }
    T held;
  };
  const Result* result = new Holding(std::move(value));
  return ResultPtr(result);  // one kind of pointer for all T compiles faster than make_shared()
}

class Pending : public ProcessBound {
 public:
  // From any thread, once. Without a result the value is None.
  void finish(ResultPtr result, const Error* error = nullptr);

  // The rest with the GIL held.
  bool begin() { return !std::exchange(is_begun_, true); }  // true for the first caller
  bool done() const;
  // Until it is done, or the time is up, or a signal's handler raises.
  void wait(std::optional<nanoseconds> timeout);
  pybind11::object result();  // of one that is done; throws its error
  void drop();                // nobody wants the value: a session in it is closed
  void ring(const std::shared_ptr<Bell>& bell, uint64_t key);  // when it is done
  void forget(uint64_t key);

 private:
  using Bells = std::map<uint64_t, std::shared_ptr<Bell>>;

  Signal signal_;
  bool is_begun_ = false;
  std::atomic<bool> is_done_{false};
  std::mutex mutex_;
  // Under the mutex.
  bool is_dropped_ = false;
  ResultPtr result_;
  std::optional<Error> error_;
  Bells bells_;
};

using PendingPtr = std::shared_ptr<Pending>;

PendingPtr new_pending();

// A callback for any call of the library. It finishes `pending`.
struct Finisher {
  void operator()(const Error* error) const { pending->finish(nullptr, error); }
  template <class T>
  void operator()(std::optional<T> value, const Error* error) const {
    if (!value) return pending->finish(nullptr, error);
    pending->finish(result_of(std::move(*value)));
  }

  PendingPtr pending = new_pending();
};

// Calls an _async method with these arguments. The Pending gets its result.
template <auto kMethod, class Object, class... Argument>
PendingPtr started(Object& object, Argument... arguments) {
  const Finisher done;
  (object.*kMethod)(std::move(arguments)..., done);
  return done.pending;
}

void define_pending(pybind11::module_& module);

}  // namespace holdfast::python
