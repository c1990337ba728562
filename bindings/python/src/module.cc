// The extension module holdfast._holdfast: thin classes over the C++ library. A call to the cell
// returns a Pending at once; what users see is in the package around it.
#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>
#include <pybind11/stl.h>

#include <array>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <thread>
#include <tuple>
#include <vector>

#include "bindings/python/src/errors.h"
#include "bindings/python/src/events.h"
#include "bindings/python/src/fence.h"
#include "bindings/python/src/guarded.h"
#include "bindings/python/src/history.h"
#include "bindings/python/src/keys.h"
#include "bindings/python/src/pending.h"
#include "bindings/python/src/request.h"
#include "bindings/python/src/text.h"
#include "bindings/python/src/values.h"

namespace py = pybind11;
using namespace pybind11::literals;

namespace holdfast::python {

namespace {

using std::chrono::milliseconds;
using std::chrono::nanoseconds;

// -- cells ----------------------------------------------------------------------------------------

Cell connect(std::vector<std::string> endpoints, int64_t timeout_ms, std::string program,
             const std::array<std::string, 3>& tls, bool key_may_be_readable) {
  CellOptions options;
  options.tls = {tls[0], tls[1], tls[2]};
  options.key_may_be_readable = key_may_be_readable;
  options.endpoints = std::move(endpoints);
  options.request_timeout = milliseconds(timeout_ms);
  options.program = std::move(program);
  return Cell::connect(std::move(options));
}

PendingPtr open_session(Cell& cell, int64_t ttl_ms, int64_t lock_delay_ms, Text reason,
                        bool drop_on_disconnect, Text lease, Text secret, bool renew,
                        std::shared_ptr<Events> events, uint64_t key) {
  SessionOptions options;
  options.drop_on_disconnect = drop_on_disconnect;
  options.renew_by_hand = !renew;
  options.lease = std::move(lease);
  options.secret = std::move(secret);
  options.ttl = milliseconds(ttl_ms);
  options.lock_delay = milliseconds(lock_delay_ms);
  options.reason = std::move(reason);
  options.on_jeopardy = [events, key](nanoseconds left) {
    events->jeopardy(key, Deadline{Deadline::now().boottime + left});
  };
  options.on_lost = [events, key](const Error& why) { events->lost(key, why); };
  return pending_value<Session>(
      [&](auto done) { cell.open_session_async(std::move(options), std::move(done)); },
      [](const Session& session) { return py::cast(Session(session)); });
}

PendingPtr locks(Cell& cell, const Text& prefix) {
  return pending_value<std::vector<LockInfo>>(
      [&](auto done) { cell.locks_async(prefix, std::move(done)); }, kToPython);
}

PendingPtr leases(Cell& cell) {
  return pending_value<std::vector<LeaseInfo>>(
      [&](auto done) { cell.leases_async(std::move(done)); }, kToPython);
}

PendingPtr describe(Cell& cell, const Text& name) {
  return pending_value<LockInfo>([&](auto done) { cell.describe_async(name, std::move(done)); },
                                 kToPython);
}

PendingPtr status(Cell& cell) {
  return pending_value<CellStatus>([&](auto done) { cell.status_async(std::move(done)); },
                                   kToPython);
}

PendingPtr whoami(Cell& cell) {
  return pending_value<Identity>([&](auto done) { cell.whoami_async(std::move(done)); }, kToPython);
}

PendingPtr verify(Cell& cell, const Text& name, uint64_t token) {
  return pending_bool([&](auto done) { cell.verify_async(name, token, std::move(done)); });
}

PendingPtr force_release(Cell& cell, const Text& name, uint64_t token, Text reason) {
  return pending_end([&](auto done) {
    cell.force_release_async(name, token, std::move(reason), std::move(done));
  });
}

PendingPtr set_capacity(Cell& cell, const Text& name, uint32_t capacity, Text reason) {
  return pending_end([&](auto done) {
    cell.set_capacity_async(name, capacity, std::move(reason), std::move(done));
  });
}

PendingPtr reset_capacity(Cell& cell, const Text& name) {
  return pending_bool([&](auto done) { cell.reset_capacity_async(name, std::move(done)); });
}

// Takes a second or so if the cell doesn't answer; no signal shortens that.
void close_cell(Cell& cell) {
  std::optional<Error> failed;
  PyThreadState* state = PyEval_SaveThread();  // as in Signal::wait()
  try {
    cell.close();
  } catch (const Error& error) {
    failed = error;
  }
  PyEval_RestoreThread(state);
  if (failed) throw *failed;
}

// The same for an event loop, which must go on meanwhile.
PendingPtr close_cell_aside(Cell& cell) {
  auto pending = make_bound<Pending>();
  try {
    std::thread([cell, pending]() mutable {
      cell.close();
      pending->finish({});
    }).detach();
  } catch (const std::system_error&) {
    close_cell(cell);
    pending->finish({});
  }
  return pending;
}

void define_cell(py::module_& module) {
  py::class_<Cell> cells(module, "Cell");
  define_history(cells);
  define_keys(cells);
  cells
      .def(py::init(&connect), "endpoints"_a, "timeout_ms"_a, "program"_a, "tls"_a,
           "key_may_be_readable"_a)
      .def("open_session", &open_session, "ttl_ms"_a, "lock_delay_ms"_a, "reason"_a,
           "drop_on_disconnect"_a, "lease"_a, "secret"_a, "renew"_a, "events"_a, "key"_a)
      .def("describe", &describe, "name"_a)
      .def("locks", &locks, "prefix"_a)
      .def("leases", &leases)
      .def("status", &status)
      .def("whoami", &whoami)
      .def("verify", &verify)
      .def("force_release", &force_release)
      .def("set_capacity", &set_capacity)
      .def("reset_capacity", &reset_capacity)
      .def("close", &close_cell)
      .def("close_aside", &close_cell_aside);
}

// -- sessions -------------------------------------------------------------------------------------

// Name, mode, reason, capacity, permits, the value of an election or None, and max_hold in ms. The
// package has checked the mode's name.
using Wish =
    std::tuple<Text, std::string, Text, uint32_t, uint32_t, std::optional<std::string>, int64_t>;

LockWish wish_of(const Wish& wish) {
  const auto& [name, mode, reason, capacity, permits, value, max_hold_ms] = wish;
  return {name,
          {.mode = mode_named(mode).value(),
           .reason = reason,
           .capacity = capacity,
           .permits = permits,
           .election = value.has_value(),
           .value = value.value_or(""),
           .max_hold = milliseconds(max_hold_ms)}};
}

bool modes_go_together(const std::string& one, const std::string& other) {
  return go_together(mode_named(one).value(), mode_named(other).value());
}

// The package keeps track of its own lock objects: each acquire has a new one here.
Lock make_lock(Session& session, const Wish& row) {
  LockWish wish = wish_of(row);
  return session.lock(wish.name, std::move(wish.options));
}

std::optional<nanoseconds> timeout_of(std::optional<int64_t> timeout_ns) {
  if (!timeout_ns) return std::nullopt;
  return nanoseconds(*timeout_ns);
}

void acquire(Session& session, const RequestPtr& request, const Wish& wish,
             std::optional<int64_t> timeout_ns, uint64_t agent) {
  auto done = [request](std::optional<Grant> grant, const Error* error) {
    std::vector<Grant> grants;
    if (grant) grants.push_back(std::move(*grant));
    request->give_grants(std::move(grants), error);
  };
  request->on_begun(make_lock(session, wish)
                        .acquire_async(timeout_of(timeout_ns), std::move(done), Agent{agent}));
}

void acquire_all(Session& session, const RequestPtr& request, const std::vector<Wish>& wishes,
                 std::optional<int64_t> timeout_ns, uint64_t agent) {
  std::vector<LockWish> all;
  all.reserve(wishes.size());
  for (const Wish& wish : wishes) all.push_back(wish_of(wish));
  auto done = [request](std::optional<std::vector<Grant>> grants, const Error* error) {
    request->give_grants(std::move(grants).value_or(std::vector<Grant>()), error);
  };
  request->on_begun(session.acquire_all_async(std::move(all), timeout_of(timeout_ns),
                                              std::move(done), Agent{agent}));
}

void define_session(py::module_& module) {
  py::class_<Session>(module, "Session")
      .def("check", [](Session& session, const Wish& wish) { make_lock(session, wish); })
      .def("acquire", &acquire)
      .def("acquire_all", &acquire_all)
      .def("renew",
           [](Session& session) {
             return pending_end([&](auto done) { session.renew_async(std::move(done)); });
           })
      .def("set_ttl",
           [](Session& session, int64_t ttl_ms) {
             return pending_end(
                 [&](auto done) { session.set_ttl_async(milliseconds(ttl_ms), std::move(done)); });
           })
      .def("close",
           [](Session& session) {
             return pending_end([&](auto done) { session.close_async(std::move(done)); });
           })
      .def_property_readonly("lease", &Session::lease)
      .def_property_readonly("secret", &Session::secret)
      .def_property_readonly("ttl_ms", [](Session& session) { return session.ttl().count(); })
      .def_property_readonly("alive", &Session::alive)
      .def_property_readonly("deadline",
                             [](Session& session) { return to_seconds(session.deadline()); });
}

// -- grants ---------------------------------------------------------------------------------------

void convert(Grant& grant, const RequestPtr& request, const std::string& mode,
             std::optional<int64_t> timeout_ns, uint64_t agent) {
  auto done = [request](std::optional<bool> is_made, const Error* error) {
    request->give_conversion(is_made.value_or(false), error);
  };
  request->on_begun(grant.convert_async(mode_named(mode).value(), timeout_of(timeout_ns),
                                        std::move(done), Agent{agent}));
}

void define_grant(py::module_& module) {
  py::class_<Grant, std::shared_ptr<Grant>>(module, "Grant")
      .def("release",
           [](Grant& grant, const PendingPtr& released) {
             if (released->begin()) grant.release_async(finishing(released));
           })
      .def("convert", &convert)
      .def("hand_over", [](Grant& grant, uint64_t agent) { grant.hand_over(Agent{agent}); })
      .def(
          "tell_loss",
          [](Grant& grant, std::shared_ptr<Events> events, uint64_t key) {
            grant.on_lost(
                [events = std::move(events), key](const Error& why) { events->lost(key, why); });
          },
          "events"_a, "key"_a)
      .def("set_value",
           [](Grant& grant, std::string value) {
             return pending_end(
                 [&](auto done) { grant.set_value_async(std::move(value), std::move(done)); });
           })
      .def_property_readonly("token", &Grant::token)
      .def_property_readonly("permit_numbers", &Grant::permit_numbers)
      .def_property_readonly("mode", [](Grant& grant) { return mode_name(grant.mode()); })
      .def_property_readonly("held", &Grant::held)
      .def_property_readonly("deadline", [](Grant& grant) { return to_seconds(grant.deadline()); })
      .def_property_readonly("remaining",
                             [](Grant& grant) { return to_seconds(grant.remaining()); });
}

// -- events ---------------------------------------------------------------------------------------

void define_events(py::module_& module) {
  py::class_<Events, std::shared_ptr<Events>>(module, "Events")
      .def(py::init([] { return make_bound<Events>(); }))
      .def("next", &Events::next)
      .def("close", &Events::close);
}

}  // namespace

}  // namespace holdfast::python

PYBIND11_MODULE(_holdfast, module) {
  using namespace holdfast::python;
  module.doc() = "Private: the C++ library, for the package around it.";
  define_failure(module);
  define_guarded(module);
  define_pending(module);
  define_request(module);
  define_events(module);
  define_watches(module);
  define_cell(module);
  define_session(module);
  define_grant(module);
  define_cleanup(module);
  define_file_fence(module);
  module.def("go_together", &modes_go_together);
  module.def("this_thread", [] { return holdfast::Agent::this_thread().id; });
  module.def("new_agent", [] { return holdfast::Agent::create().id; });
  module.attr("version") = std::string(holdfast::version());
}
