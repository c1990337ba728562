// Events: what the cell's thread has to tell of sessions, fetched by a Python thread.
//
// Bounded: a session has at most one event of each kind in it, however slow the reader is.
#pragma once

#include <holdfast/holdfast.h>

#include <atomic>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <string_view>

#include "bindings/python/src/pending.h"

namespace holdfast::python {

struct Event {
  uint64_t session = 0;    // as its opener named it
  std::string_view kind;   // jeopardy, suspended, resumed or lost
  Deadline deadline = {};  // of a jeopardy
  std::optional<Error> lost = {};
};

// (session, kind, seconds left, the reason of a loss or None).
pybind11::object to_python(const Event& event);

class Events : public ProcessBound {
 public:
  // On any thread.
  void jeopardy(uint64_t session, Deadline deadline);
  void suspended(uint64_t session);
  void resumed(uint64_t session);
  void lost(uint64_t session, const Error& why);
  // No more events; those that are there can still be fetched.
  void close();

  // The next event, for one reader. None: closed.
  PendingPtr next();

 private:
  void add(Event event);
  void serve_reader();  // under the mutex

  std::mutex mutex_;  // never held while waiting for anything
  std::deque<Event> events_;
  bool closed_ = false;
  PendingPtr reader_;  // waits for the next event
};

// How often a session has been suspended. Unlike an event, this needs no Python thread.
class Suspensions {
 public:
  void add() { ++count_; }
  uint64_t count() const { return count_; }

 private:
  std::atomic<uint64_t> count_{0};
};

}  // namespace holdfast::python
