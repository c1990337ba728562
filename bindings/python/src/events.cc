#include "bindings/python/src/events.h"

#include "bindings/python/src/errors.h"
#include "bindings/python/src/values.h"

namespace py = pybind11;

namespace holdfast::python {

py::object to_python(const Event& event) {
  return py::make_tuple(event.session, event.kind, to_python(event.deadline.remaining()),
                        event.lost ? py::object(to_python(*event.lost)) : py::none());
}

void Events::jeopardy(uint64_t session, Deadline deadline) {
  add({session, "jeopardy", deadline});
}

void Events::suspended(uint64_t session) {
  add({session, "suspended"});
}

void Events::resumed(uint64_t session) {
  add({session, "resumed"});
}

void Events::lost(uint64_t session, const Error& why) {
  add({session, "lost", {}, why});
}

// An event replaces one of its kind that isn't fetched yet. So the last one tells the present
// state.
void Events::add(Event event) {
  const std::lock_guard lock(mutex_);
  if (!event.lost) {
    std::erase_if(events_, [&](const Event& older) {
      return older.session == event.session && older.kind == event.kind;
    });
  }
  events_.push_back(std::move(event));
  serve_reader();
}

void Events::close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
  serve_reader();
}

PendingPtr Events::next() {
  check_process();
  auto pending = new_pending();
  const std::lock_guard lock(mutex_);
  reader_ = pending;
  serve_reader();
  return pending;
}

void Events::serve_reader() {
  if (reader_ == nullptr || (events_.empty() && !closed_)) return;
  const PendingPtr reader = std::exchange(reader_, nullptr);
  if (events_.empty()) return reader->finish({});
  reader->finish(result_of(std::move(events_.front())));
  events_.pop_front();
}

}  // namespace holdfast::python
