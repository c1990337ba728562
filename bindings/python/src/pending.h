// Pending: an answer that the cell's thread will give. Every call of the extension returns one, and
// the package chooses how to wait for it: a thread sleeps, an event loop listens to a Bell.
//
// wait.h has the two rules that make this safe.
#pragma once

#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "bindings/python/src/process.h"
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

class Pending : public ProcessBound {
 public:
  // Makes the Python value, with the GIL. It captures no Python object.
  using Make = std::function<pybind11::object()>;

  // From any thread, once. `make` may be empty: the value is None.
  void finish(Make make, const Error* error = nullptr);

  // The rest with the GIL held.
  bool begin() { return !std::exchange(is_begun_, true); }  // true for the first caller
  bool done() const;
  // Until it is done, or the time is up, or a signal's handler raises.
  void wait(std::optional<int64_t> timeout_ns);
  pybind11::object result();  // of one that is done; throws its error
  void drop();                // nobody wants the value: a session in it is closed
  void ring(const std::shared_ptr<Bell>& bell, uint64_t key);  // when it is done
  void forget(uint64_t key);

 private:
  Signal signal_;
  bool is_begun_ = false;
  std::atomic<bool> is_done_{false};
  std::mutex mutex_;
  // Under the mutex.
  bool is_dropped_ = false;
  std::shared_ptr<const Make> make_;
  std::optional<Error> error_;
  std::map<uint64_t, std::shared_ptr<Bell>> bells_;
};

using PendingPtr = std::shared_ptr<Pending>;

// The answer to what start(callback) begins; convert(value) makes the Python value of it.
template <class T, class Start, class Convert>
PendingPtr pending_value(Start start, Convert convert) {
  auto pending = make_bound<Pending>();
  start(Callback<T>([pending, convert](std::optional<T> value, const Error* error) {
    if (!value) return pending->finish({}, error);
    pending->finish([convert, got = std::move(*value)] { return pybind11::object(convert(got)); });
  }));
  return pending;
}

template <class Start>
PendingPtr pending_bool(Start start) {
  return pending_value<bool>(std::move(start), [](bool value) { return pybind11::bool_(value); });
}

Finished finishing(PendingPtr pending);

template <class Start>
PendingPtr pending_end(Start start) {
  auto pending = make_bound<Pending>();
  start(finishing(pending));
  return pending;
}

void define_pending(pybind11::module_& module);

}  // namespace holdfast::python
