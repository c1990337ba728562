#include "bindings/python/src/history.h"

#include <optional>

#include "bindings/python/src/methods.h"
#include "bindings/python/src/pending.h"
#include "bindings/python/src/text.h"
#include "bindings/python/src/values.h"

namespace py = pybind11;

namespace holdfast::python {

namespace {

// A Watch or an Observer, read without waiting.
template <class Source>
struct Stream {
  // Done when there may be more to take. Readers share it, so those that give up leave nothing.
  PendingPtr ready() {
    if (next_news == nullptr || next_news->done()) {
      auto pending = new_pending();
      source.when_ready([pending] { pending->finish({}); });
      next_news = std::move(pending);
    }
    return next_news;
  }
  void close() { source.close(); }
  bool closed() { return source.closed(); }

  Source source;
  PendingPtr next_news = nullptr;
};

PendingPtr watch(Cell& cell, const Text& prefix, std::optional<uint64_t> from_revision) {
  const Finisher done;
  cell.watch_async(prefix, from_revision, false, done);
  return done.pending;
}

py::object take_event(Stream<Watch>& watch) {
  return to_python(watch.source.next(nanoseconds(0)));
}

uint64_t revision_of(Stream<Watch>& watch) {
  return watch.source.revision();
}

// A term as a tuple of one: nothing at all is None, a vacancy (None,).
py::object take_term(Stream<Observer>& observer) {
  const auto term = observer.source.next(nanoseconds(0));
  return term ? py::object(py::make_tuple(to_python(term->leader))) : py::none();
}

PendingPtr history(Cell& cell, const Text& name, uint64_t after, milliseconds max_age) {
  EventsQuery query;
  query.name = name;
  query.exact = !name.empty();
  query.after = after;
  query.max_age = max_age;
  const Finisher done;
  cell.history_async(query, done);
  return done.pending;
}

template <class Source, auto kTake>
py::object define_stream(py::module_& module, const char* name) {
  using Own = Stream<Source>;
  return add_class<Own>(
      module, name,
      {{"take", entry<kTake>}, {"ready", entry<&Own::ready>}, {"close", entry<&Own::close>}},
      {{"closed", entry<&Own::closed>}});
}

}  // namespace

py::object to_python(const Observer& observer) {
  return py::cast(Stream<Observer>{observer});
}

py::object to_python(const Watch& watch) {
  return py::cast(Stream<Watch>{watch});
}

void define_watches(py::module_& module) {
  add_properties(define_stream<Watch, take_event>(module, "Watch"),
                 {{"revision", entry<revision_of>}});
  define_stream<Observer, take_term>(module, "Observer");
}

void define_history(py::handle cell) {
  const Methods methods{
      {"watch", entry<watch>},
      {"observe", entry<started<&Cell::observe_async, Cell, Text>>},
      {"leader", entry<started<&Cell::leader_async, Cell, Text>>},
      {"history", entry<history>},
      {"why", entry<started<&Cell::why_async, Cell, Text>>},
  };
  add_methods(cell, methods);
}

}  // namespace holdfast::python
