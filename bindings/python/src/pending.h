// Pending: a future that the cell's thread completes. The extension's calls return one, and the
// Python package chooses how to wait: a thread blocks, and an event loop listens to a Bell.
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

// An eventfd that is readable while an event loop has completed Pendings to collect.
class Bell : public ProcessBound {
 public:
  Bell();  // throws resource_exhausted if no descriptor is free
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

// The value of a Pending. It holds no Python object, so the cell's thread may create and free it.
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
  return ResultPtr(result);  // compiles faster than a make_shared() for each T
}

class Pending : public ProcessBound {
 public:
  // Call it once, from any thread. A null result becomes None.
  void finish(ResultPtr result, const Error* error = nullptr);

  // The remaining methods require the GIL.
  bool begin() { return !std::exchange(is_begun_, true); }  // true for the first caller
  bool done() const;
  // Blocks until it is done, the timeout expires, or a signal handler raises.
  void wait(std::optional<nanoseconds> timeout);
  pybind11::object result();  // requires done(); throws the error, if there is one
  void drop();                // discards the value; if it is a session, that closes it
  void ring(const std::shared_ptr<Bell>& bell, uint64_t key);  // rings once it is done
  void forget(uint64_t key);

 private:
  using Bells = std::map<uint64_t, std::shared_ptr<Bell>>;

  Signal signal_;
  bool is_begun_ = false;
  std::atomic<bool> is_done_{false};
  std::mutex mutex_;
  // Guarded by mutex_.
  bool is_dropped_ = false;
  ResultPtr result_;
  std::optional<Error> error_;
  Bells bells_;
};

using PendingPtr = std::shared_ptr<Pending>;

PendingPtr new_pending();

// A completion callback that fits any call of the library, and finishes `pending`.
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
