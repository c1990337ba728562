#include "bindings/python/src/history.h"

#include <pybind11/stl.h>

#include <optional>

#include "bindings/python/src/pending.h"
#include "bindings/python/src/text.h"
#include "bindings/python/src/values.h"

namespace py = pybind11;
using namespace pybind11::literals;

namespace holdfast::python {

namespace {

// A Watch or an Observer, read without waiting.
template <class Source>
struct Stream {
  // Done when there may be more to take. Readers share it, so those that give up leave nothing.
  PendingPtr ready() {
    if (next_news == nullptr || next_news->done()) {
      auto pending = make_bound<Pending>();
      source.when_ready([pending] { pending->finish({}); });
      next_news = std::move(pending);
    }
    return next_news;
  }

  Source source;
  PendingPtr next_news = nullptr;
};

template <class Source>
py::object to_stream(const Source& source) {
  return py::cast(Stream<Source>{source});
}

PendingPtr watch(Cell& cell, const Text& prefix, std::optional<uint64_t> from_revision) {
  return pending_value<Watch>(
      [&](auto done) { cell.watch_async(prefix, from_revision, false, std::move(done)); },
      &to_stream<Watch>);
}

PendingPtr observe(Cell& cell, const Text& name) {
  return pending_value<Observer>([&](auto done) { cell.observe_async(name, std::move(done)); },
                                 &to_stream<Observer>);
}

PendingPtr leader(Cell& cell, const Text& name) {
  return pending_value<std::optional<Leader>>(
      [&](auto done) { cell.leader_async(name, std::move(done)); }, kToPython);
}

py::object take_event(Stream<Watch>& watch) {
  return to_python(watch.source.next(nanoseconds(0)));
}

// A term as a tuple of one: nothing at all is None, a vacancy (None,).
py::object take_term(Stream<Observer>& observer) {
  const auto term = observer.source.next(nanoseconds(0));
  return term ? py::object(py::make_tuple(to_python(term->leader))) : py::none();
}

PendingPtr history(Cell& cell, const Text& name, uint64_t after, int64_t max_age_ms) {
  EventsQuery query;
  query.name = name;
  query.exact = !name.empty();
  query.after = after;
  query.max_age = milliseconds(max_age_ms);
  return pending_value<std::vector<::holdfast::Event>>(
      [&](auto done) { cell.history_async(query, std::move(done)); }, kToPython);
}

PendingPtr why(Cell& cell, const Text& name) {
  return pending_value<Why>([&](auto done) { cell.why_async(name, std::move(done)); }, kToPython);
}

template <class Source>
py::class_<Stream<Source>> define_stream(py::module_& module, const char* name) {
  py::class_<Stream<Source>> streams(module, name);
  streams.def("ready", &Stream<Source>::ready)
      .def("close", [](Stream<Source>& stream) { stream.source.close(); })
      .def_property_readonly("closed",
                             [](Stream<Source>& stream) { return stream.source.closed(); });
  return streams;
}

}  // namespace

void define_watches(py::module_& module) {
  define_stream<Watch>(module, "Watch")
      .def("take", &take_event)
      .def_property_readonly("revision", [](Stream<Watch>& own) { return own.source.revision(); });
  define_stream<Observer>(module, "Observer").def("take", &take_term);
}

void define_history(py::class_<Cell>& cell) {
  cell.def("watch", &watch, "prefix"_a, "from_revision"_a)
      .def("observe", &observe, "name"_a)
      .def("leader", &leader, "name"_a)
      .def("history", &history, "name"_a, "after"_a, "max_age_ms"_a)
      .def("why", &why, "name"_a);
}

}  // namespace holdfast::python
