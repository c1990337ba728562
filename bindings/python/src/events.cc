#include "bindings/python/src/events.h"

#include "bindings/python/src/errors.h"
#include "bindings/python/src/values.h"

namespace py = pybind11;

namespace holdfast::python {

py::object to_python(const Event& event) {
  if (event.lost) return py::make_tuple(event.session, py::none(), to_python(*event.lost));
  return py::make_tuple(event.session, to_python(event.deadline.remaining()), py::none());
}

void Events::jeopardy(uint64_t session, Deadline deadline) {
  const std::lock_guard lock(mutex_);
  for (Event& event : events_) {
    if (event.session != session || event.lost) continue;
    event.deadline = deadline;  // not fetched yet: the newer one counts
    return;
  }
  events_.push_back({session, deadline, std::nullopt});
  serve_reader();
}

void Events::lost(uint64_t session, const Error& why) {
  const std::lock_guard lock(mutex_);
  events_.push_back({session, {}, why});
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
