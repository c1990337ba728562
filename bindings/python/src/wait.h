// Waiting for the cell's thread from a Python one: with the GIL released, until an answer comes or
// a signal's handler raises.
//
// Two rules make this safe. The cell's thread never takes the GIL, so a Python program that keeps
// it for long, or that ends, holds up no renewal: what that thread has to say waits in plain C++
// for a Python thread to fetch it. And the extension runs no Python code, but in guarded.cc:
// wherever a daemon thread takes the GIL back it may be ended, by unwinding its stack, because the
// interpreter finishes, and then no Python object may be on that stack. So the extension hands over
// plain dicts and tuples, and the package makes values and exceptions of them.
#pragma once

#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>
#include <semaphore.h>

#include <memory>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>

#include "bindings/python/src/process.h"

namespace holdfast::python {

// A counter that one side raises and the other waits for. post() may come from any thread.
class Signal : ProcessBound {
 public:
  Signal();
  ~Signal();
  Signal(const Signal&) = delete;
  Signal& operator=(const Signal&) = delete;

  void post();
  // With the GIL held; takes one. False: the time is up. Throws error_already_set if a signal's
  // handler raised, and `forked` if it forked: then nothing was taken.
  bool wait(std::optional<nanoseconds> timeout = std::nullopt);

 private:
  bool take(std::optional<nanoseconds> patience);

  sem_t semaphore_;
};

// Waits for work that itself waits. It is done on a thread of its own, as what waits for the cell
// is done on the cell's: so a signal ends the wait. What comes in spite of it is let go at once.
template <class T, class Work>
T await_work(Work work) {
  struct Answer {
    Signal signal;
    std::optional<T> value;
    std::optional<Error> error;
  };
  auto answer = std::make_shared<Answer>();
  try {
    std::thread([work = std::move(work), answer]() mutable {
      try {
        answer->value.emplace(work());
      } catch (const Error& error) {
        answer->error = error;
      }
      answer->signal.post();
    }).detach();
  } catch (const std::system_error&) {
    throw Error(Code::resource_exhausted, "this process may start no more threads (ulimit -u)");
  }
  answer->signal.wait();
  if (answer->error) throw Error(*answer->error);
  return std::move(*answer->value);
}

}  // namespace holdfast::python
