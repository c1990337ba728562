#include "bindings/python/src/wait.h"

#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>

namespace py = pybind11;

namespace holdfast::python {

namespace {

// A signal ends the main thread's wait at once (EINTR), but not in the moment between looking for
// signals and waiting, nor if the kernel has another thread handle it. So look now and then.
constexpr nanoseconds kLookForSignals = milliseconds(200);

// Python runs signals' handlers in the main thread only.
bool on_main_thread() {
  return gettid() == getpid();
}

// CLOCK_MONOTONIC.
nanoseconds monotonic_now() {
  return std::chrono::steady_clock::now().time_since_epoch();
}

}  // namespace

Signal::Signal() {
  sem_init(&semaphore_, 0, 0);
}
Signal::~Signal() {
  sem_destroy(&semaphore_);
}
void Signal::post() {
  sem_post(&semaphore_);
}

bool Signal::take(std::optional<nanoseconds> patience) {
  if (!patience) return sem_wait(&semaphore_) == 0;
  const int64_t until_ns = (monotonic_now() + *patience).count();
  const timespec until{until_ns / 1'000'000'000, until_ns % 1'000'000'000};
  return sem_clockwait(&semaphore_, CLOCK_MONOTONIC, &until) == 0;
}

bool Signal::wait(std::optional<nanoseconds> timeout) {
  if (sem_trywait(&semaphore_) == 0) return true;
  const nanoseconds began = monotonic_now();
  bool looks_for_signals = true;  // most waits end before it matters which thread this is
  while (true) {
    std::optional<nanoseconds> patience;
    if (timeout) patience = *timeout - (monotonic_now() - began);
    if (patience && patience->count() <= 0) return false;
    if (looks_for_signals) patience = std::min(patience.value_or(kLookForSignals), kLookForSignals);
    // Not gil_scoped_release: taking the GIL back ends a daemon thread when the interpreter is
    // finishing, by unwinding the stack, which may not leave a destructor.
    PyThreadState* state = PyEval_SaveThread();
    const bool taken = take(patience);
    PyEval_RestoreThread(state);
    if (taken) return true;
    if (PyErr_CheckSignals() != 0) throw py::error_already_set();
    check_process();
    looks_for_signals = on_main_thread();
  }
}

}  // namespace holdfast::python
