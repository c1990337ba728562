// The extension module holdfast._holdfast: thin classes over the C++ library. A call to the cell
// returns a Pending at once; what users see is in the package around it.
#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

#include "bindings/cpp/src/api/loss_forwarder.h"
#include "bindings/python/src/errors.h"
#include "bindings/python/src/events.h"
#include "bindings/python/src/fence.h"
#include "bindings/python/src/guarded.h"
#include "bindings/python/src/history.h"
#include "bindings/python/src/keys.h"
#include "bindings/python/src/log.h"
#include "bindings/python/src/methods.h"
#include "bindings/python/src/pending.h"
#include "bindings/python/src/request.h"
#include "bindings/python/src/text.h"
#include "lockcore/base/limits.h"

namespace py = pybind11;

namespace holdfast::python {

namespace {

using std::chrono::milliseconds;
using std::chrono::nanoseconds;

// The package keeps track of its own lock objects: each acquire has a new one here.
void acquire_through(Lock lock, const RequestPtr& request, std::optional<nanoseconds> timeout,
                     Agent agent) {
  auto done = [request](std::optional<Grant> grant, const Error* error) {
    std::vector<Grant> grants;
    if (grant) grants.push_back(std::move(*grant));
    request->give_grants(std::move(grants), error);
  };
  request->on_begun(lock.acquire_async(timeout, std::move(done), agent));
}

// -- cells ----------------------------------------------------------------------------------------

// Appends the library's warnings to `warnings`.
Cell connect(std::vector<std::string> endpoints, milliseconds timeout, std::string program,
             const std::vector<std::string>& tls, bool key_may_be_readable, py::list warnings) {
  CellOptions options;
  set_warning_handler(options, [&](const std::string& message) { warnings.append(message); });
  options.tls = {tls.at(0), tls.at(1), tls.at(2)};
  options.key_may_be_readable = key_may_be_readable;
  options.endpoints = std::move(endpoints);
  options.request_timeout = timeout;
  options.program = std::move(program);
  return Cell::connect(std::move(options));
}

PendingPtr open_session(Cell& cell, milliseconds ttl, milliseconds lock_delay, Text reason,
                        bool drop_on_disconnect, Text lease, Text secret, bool renew,
                        milliseconds ride_out, const std::shared_ptr<Events>& events, uint64_t key,
                        bool has_on_lost) {
  SessionOptions options;
  options.drop_on_disconnect = drop_on_disconnect;
  options.renew_by_hand = !renew;
  options.ride_out = ride_out;
  options.lease = std::move(lease);
  options.secret = std::move(secret);
  options.ttl = ttl;
  options.lock_delay = lock_delay;
  options.reason = std::move(reason);
  options.on_jeopardy = [events, key](nanoseconds left) {
    events->jeopardy(key, Deadline{Deadline::now().boottime + left});
  };
  options.on_lost = [events, key](const Error& why) { events->lost(key, why); };
  if (!has_on_lost) options.on_lost = detail::LossForwarder{std::move(options.on_lost)};
  const Finisher done;
  auto opened = [events, key, done](std::optional<Session> session, const Error* error) {
    if (session) {
      session->on_suspended([events, key] { events->suspended(key); });
      session->on_resumed([events, key] { events->resumed(key); });
    }
    done(std::move(session), error);
  };
  cell.open_session_async(std::move(options), std::move(opened));
  return done.pending;
}

void check_cell_wish(Cell& cell, LockWish wish, milliseconds ttl) {
  cell.lock(wish.name, std::move(wish.options), ttl);
}

void acquire_in_cell(Cell& cell, const RequestPtr& request, LockWish wish, milliseconds ttl,
                     std::optional<nanoseconds> timeout, Agent agent) {
  acquire_through(cell.lock(wish.name, std::move(wish.options), ttl), request, timeout, agent);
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
  auto pending = new_pending();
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
  using Force = void (Cell::*)(std::string_view, uint64_t, std::string, bool, Finished);
  constexpr Force kForceRelease = &Cell::force_release_async;
  const Methods methods{
      {"open_session", entry<open_session>},
      {"check", entry<check_cell_wish>},
      {"acquire", entry<acquire_in_cell>},
      {"renew", entry<started<&Cell::renew_async, Cell>>},
      {"describe", entry<started<&Cell::describe_async, Cell, Text>>},
      {"locks", entry<started<&Cell::locks_async, Cell, Text>>},
      {"leases", entry<started<&Cell::leases_async, Cell>>},
      {"status", entry<started<&Cell::status_async, Cell>>},
      {"whoami", entry<started<&Cell::whoami_async, Cell>>},
      {"verify", entry<started<&Cell::verify_async, Cell, Text, uint64_t>>},
      {"force_release", entry<started<kForceRelease, Cell, Text, uint64_t, Text, bool>>},
      {"set_capacity", entry<started<&Cell::set_capacity_async, Cell, Text, uint32_t, Text>>},
      {"reset_capacity", entry<started<&Cell::reset_capacity_async, Cell, Text>>},
      {"close", entry<close_cell>},
      {"close_aside", entry<close_cell_aside>},
  };
  const py::object cell = add_class<Cell>(module, "Cell", methods);
  define_history(cell);
  define_keys(cell);
  add_functions(module, {{"connect", entry<connect>}});
}

// -- sessions -------------------------------------------------------------------------------------

void check_wish(Session& session, LockWish wish) {
  session.lock(wish.name, std::move(wish.options));
}

void acquire(Session& session, const RequestPtr& request, LockWish wish,
             std::optional<nanoseconds> timeout, Agent agent) {
  acquire_through(session.lock(wish.name, std::move(wish.options)), request, timeout, agent);
}

void acquire_all(Session& session, const RequestPtr& request, std::vector<LockWish> wishes,
                 std::optional<nanoseconds> timeout, Agent agent) {
  auto done = [request](std::optional<std::vector<Grant>> grants, const Error* error) {
    request->give_grants(std::move(grants).value_or(std::vector<Grant>()), error);
  };
  request->on_begun(session.acquire_all_async(std::move(wishes), timeout, std::move(done), agent));
}

// It waits for the cell's thread, which never needs the GIL, and not for the network.
void detach_session(Session& session) {
  session.detach();
}

// Replaces the callback from open_session() with one that also counts the suspensions.
std::shared_ptr<Suspensions> count_suspensions(Session& session,
                                               const std::shared_ptr<Events>& events,
                                               uint64_t key) {
  auto suspensions = std::make_shared<Suspensions>();
  session.on_suspended([suspensions, events, key] {
    suspensions->add();
    events->suspended(key);
  });
  return suspensions;
}

void define_session(py::module_& module) {
  const Methods methods{
      {"count_suspensions", entry<count_suspensions>},
      {"check", entry<check_wish>},
      {"acquire", entry<acquire>},
      {"acquire_all", entry<acquire_all>},
      {"renew", entry<started<&Session::renew_async, Session>>},
      {"set_ttl", entry<started<&Session::set_ttl_async, Session, milliseconds>>},
      {"close", entry<started<&Session::close_async, Session>>},
      {"close_lease", entry<started<&Session::close_lease_async, Session>>},
      {"txn", entry<started<&Session::txn_async, Session, std::vector<Compare>, std::vector<TxnOp>,
                            std::vector<TxnOp>>>},
      {"detach", entry<detach_session>},
      {"loss_cause", entry<&Session::loss_cause>},
  };
  const Methods getters{
      {"lease", entry<&Session::lease>},       {"secret", entry<&Session::secret>},
      {"ttl", entry<&Session::ttl>},           {"alive", entry<&Session::alive>},
      {"deadline", entry<&Session::deadline>}, {"suspended", entry<&Session::suspended>},
      {"over", entry<&Session::over>},
  };
  add_class<Session>(module, "Session", methods, getters);
  add_class<Suspensions>(module, "Suspensions", {}, {{"count", entry<&Suspensions::count>}});
}

// -- grants ---------------------------------------------------------------------------------------

void release(Grant& grant, const PendingPtr& released) {
  if (released->begin()) grant.release_async(Finisher{released});
}

void convert(Grant& grant, const RequestPtr& request, Mode mode, std::optional<nanoseconds> timeout,
             Agent agent) {
  auto done = [request](std::optional<bool> is_made, const Error* error) {
    request->give_conversion(is_made.value_or(false), error);
  };
  request->on_begun(grant.convert_async(mode, timeout, std::move(done), agent));
}

void tell_loss(Grant& grant, const std::shared_ptr<Events>& events, uint64_t key) {
  grant.on_lost(detail::LossForwarder{[events, key](const Error& why) { events->lost(key, why); }});
}

void define_grant(py::module_& module) {
  const Methods methods{
      {"release", entry<release>},
      {"convert", entry<convert>},
      {"hand_over", entry<&Grant::hand_over>},
      {"wait_held", entry<started<&Grant::wait_held_async, Grant, std::optional<nanoseconds>>>},
      {"tell_loss", entry<tell_loss>},
      {"loss_cause", entry<&Grant::loss_cause>},
      {"set_value", entry<started<&Grant::set_value_async, Grant, std::string>>},
  };
  const Methods getters{
      {"token", entry<&Grant::token>},       {"permit_numbers", entry<&Grant::permit_numbers>},
      {"mode", entry<&Grant::mode>},         {"held", entry<&Grant::held>},
      {"deadline", entry<&Grant::deadline>}, {"remaining", entry<&Grant::remaining>},
      {"over", entry<&Grant::over>},
  };
  add_class<Grant>(module, "Grant", methods, getters);
}

// -- events ---------------------------------------------------------------------------------------

void define_events(py::module_& module) {
  add_class<Events>(module, "Events",
                    {{"next", entry<&Events::next>}, {"close", entry<&Events::close>}});
  add_functions(module, {{"new_events", entry<&make_bound<Events>>}});
}

// -- the rest -------------------------------------------------------------------------------------

uint64_t this_thread() {
  return Agent::this_thread().id;
}

uint64_t new_agent() {
  return Agent::create().id;
}

PyObject* generator_of(PyObject*, PyObject* const* args, Py_ssize_t count) {
  if (count != 1 || !PyFrame_Check(args[0])) Py_RETURN_NONE;
  PyObject* generator = PyFrame_GetGenerator(reinterpret_cast<PyFrameObject*>(args[0]));
  return generator != nullptr ? generator : Py_NewRef(Py_None);
}

void define_functions(py::module_& module) {
  const Methods functions{
      {"go_together", entry<go_together>}, {"this_thread", entry<this_thread>},
      {"new_agent", entry<new_agent>},     {"generator_of", generator_of},
      {"count_forks", entry<count_forks>},
  };
  add_functions(module, functions);
}

}  // namespace

}  // namespace holdfast::python

// Renames the entry point that pybind11 defines, so that the one below runs first.
#define PyInit__holdfast init_with_pybind11  // NOLINT(bugprone-reserved-identifier)
PYBIND11_MODULE(_holdfast, module) {
  using namespace holdfast::python;
  module.doc() = "Private: the C++ library, for the package around it.";
  define_failure(module);
  define_guarded(module);
  define_pending(module);
  define_request(module);
  define_events(module);
  define_log(module);
  define_watches(module);
  define_key_observer(module);
  define_cell(module);
  define_session(module);
  define_grant(module);
  define_cleanup(module);
  define_file_fence(module);
  define_functions(module);
  module.attr("max_value_bytes") = holdfast::base::kMaxValueBytes;
  module.attr("version") = std::string(holdfast::version());
}
#undef PyInit__holdfast

// pybind11 begins with PyGILState_Ensure(), which waits for the GIL that this thread already holds
// if the thread is registered with another interpreter. From Python 3.12 on, it never is.
PyMODINIT_FUNC PyInit__holdfast() {  // NOLINT(bugprone-reserved-identifier)
  if (PyGILState_GetThisThreadState() != PyThreadState_Get()) {
    // Not ImportError, which __init__.py reports as a build for another Python.
    PyErr_SetString(PyExc_NotImplementedError, "holdfast can't be loaded in this sub-interpreter");
    return nullptr;
  }
  return init_with_pybind11();
}
